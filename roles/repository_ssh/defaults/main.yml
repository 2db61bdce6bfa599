---
# Inputs without a safe default, required in meta/argument_specs.yml: repository_ssh_application,
# repository_ssh_listen_address, repository_ssh_load_balancers, repository_ssh_host_key.

# The application's TCP pool with `ssh`. Without one, this role does nothing.
repository_ssh_pools: []

# Directory of releases, with the link `current`.
repository_ssh_directory: "/srv/{{ repository_ssh_application }}"

# User names for clients, as users of git and Mercurial expect them. All accept the same keys.
repository_ssh_logins: [git, hg]

# Time for a new release to become ready. On timeout, the old release keeps running.
repository_ssh_start_deadline_seconds: 120

# Enough to clone a very large repository over a slow link. Idle sessions are closed earlier, by the pool's timeout.
repository_ssh_session_max_seconds: 21600

# Time to log in. Idle connections are closed after it.
repository_ssh_login_seconds: 20

# Limit on the processes and threads of one session. git packs with one thread per core.
repository_ssh_tasks_max: 128
