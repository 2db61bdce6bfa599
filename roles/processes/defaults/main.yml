---
# Inputs without a safe default, required in meta/argument_specs.yml: processes_application.

# Long-running commands.
processes_commands: []

# Scheduled commands.
processes_timers: []

# Directory of releases, with the links `current` and `previous`.
processes_directory: "/srv/{{ processes_application }}"

# Time for a command of a new release to become ready. On timeout, the old release keeps running.
processes_start_deadline_seconds: 120

# Limit on the processes and threads of one command, including those that it starts.
processes_tasks_max: 256

processes_open_files_max: 8192

# A supplementary group for these services. None by default, because they need no key (ADR 7).
processes_certificate_group: ""

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
processes_suffix: ""
