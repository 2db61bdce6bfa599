---
argument_specs:
  main:
    short_description: Services for the application's long-running commands, and timers for its scheduled commands.
    description:
      - Each copy of a long-running command has a template service with one instance per release. A deploy starts the
        new instance beside the old one, which stops when the workers switch. For a command with `single`, every host
        has the service, and a lease in etcd decides which one runs the command.
      - A timer fires on every host. The first host to claim the run in etcd runs the command, in its current release.
      - List role release before this one in a play. The application's settings must have ETCD_ADDRESSES, ETCD_USER,
        ETCD_PASSWORD, ETCD_PREFIX and ETCD_CA_FILE.
    options:
      processes_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      processes_application:
        type: str
        required: true
        description: Name of the application, and prefix of units.
      processes_commands:
        type: list
        elements: dict
        default: []
        description: Long-running commands.
        options:
          name:
            type: str
            required: true
            description: The command's name.
          command:
            type: list
            elements: str
            required: true
            description: Program and arguments. The release's programs come first in PATH.
          copies:
            type: int
            default: 1
            description: Copies on each host.
          single:
            type: bool
            default: false
            description: Whether exactly one copy runs in the whole cluster.
          memory_megabytes:
            type: int
            required: true
            description: Memory limit of one copy (systemd MemoryMax).
          drain_deadline_seconds:
            type: int
            required: true
            description: Time for the command to exit when it is stopped.
      processes_timers:
        type: list
        elements: dict
        default: []
        description: Scheduled commands.
        options:
          name:
            type: str
            required: true
            description: The timer's name.
          command:
            type: list
            elements: str
            required: true
            description: Program and arguments. The release's programs come first in PATH.
          every_seconds:
            type: int
            description: Interval. Set either this or `cron`.
          cron:
            type: str
            description: Five fields, in UTC. Set either this or `every_seconds`.
          missed:
            type: str
            required: true
            choices: [catch_up, skip]
            description: Whether a missed run is caught up once, or skipped.
          timeout_seconds:
            type: int
            required: true
            description: A run that takes longer is terminated.
          memory_megabytes:
            type: int
            required: true
            description: Memory limit of one run (systemd MemoryMax).
      processes_directory:
        type: str
        default: "/srv/{{ processes_application }}"
        description: Directory of releases.
      processes_start_deadline_seconds:
        type: int
        default: 120
        description: Time for a command of a new release to become ready. On timeout, the old release keeps running.
      processes_tasks_max:
        type: int
        default: 256
        description: Limit on the processes and threads of one command, including those that it starts.
      processes_open_files_max:
        type: int
        default: 8192
        description: Limit of open files and connections per process.
      processes_certificate_group:
        type: str
        default: ""
        description: A supplementary group for these services, if they must read a key.
