---
argument_specs:
  main:
    short_description: A separate sshd for git and hg, and the service that checks keys.
    description:
      - sshd looks up keys by fingerprint. Every key is bound to one command, which runs only git or hg, as the
        application's user. These programs belong to root and are not part of releases.
      - List role release before this one in a play. Without a pool with `ssh`, the role does nothing.
    options:
      repository_ssh_application:
        type: str
        required: true
        description: Name of the application, its system user and directory, and prefix of units.
      repository_ssh_listen_address:
        type: str
        required: true
        description: Internal address on which sshd listens.
      repository_ssh_load_balancers:
        type: list
        elements: str
        required: true
        description: >-
          Addresses of the load balancers, from which all clients come. sshd does not penalise them for failed logins.
      repository_ssh_host_key:
        type: str
        required: true
        no_log: true
        description: Private host key in OpenSSH format, the same on all servers.
      repository_ssh_pools:
        type: list
        elements: dict
        default: []
        description: The pool of sshd, from the filter `ssh_pools`. At most one.
        options:
          name:
            type: str
            required: true
            description: The pool's name.
          port:
            type: int
            required: true
            description: Port of sshd.
          max_connections:
            type: int
            required: true
            description: Maximum connections from each load balancer, and maximum concurrent sessions on this host.
          command:
            type: list
            elements: str
            required: true
            description: Command of the service that checks keys for sshd, in a release's environment.
          memory_megabytes:
            type: int
            required: true
            description: Memory limit of all sessions on this host (systemd MemoryMax). One session can use half of it.
          threads:
            type: int
            required: true
            description: Concurrent requests to the service. Each uses a database connection.
          lookup_megabytes:
            type: int
            required: true
            description: Memory limit of one instance of the service.
          volumes:
            type: int
            required: true
            description: Number of volumes that share the sessions.
      repository_ssh_directory:
        type: str
        default: "/srv/{{ repository_ssh_application }}"
        description: Directory of releases.
      repository_ssh_logins:
        type: list
        elements: str
        default: [git, hg]
        description: User names for SSH clients.
      repository_ssh_start_deadline_seconds:
        type: int
        default: 120
        description: Time for a new release to become ready. On timeout, the old release keeps running.
      repository_ssh_session_max_seconds:
        type: int
        default: 21600
        description: Maximum duration of a session.
      repository_ssh_login_seconds:
        type: int
        default: 20
        description: Time to log in (LoginGraceTime).
      repository_ssh_tasks_max:
        type: int
        default: 128
        description: Limit on the processes and threads of one session.
