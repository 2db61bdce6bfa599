---
argument_specs:
  main:
    short_description: A Celery worker service for each queue of the application, and its scheduler.
    description:
      - Each queue has a template service with one instance per release. A deploy starts the new instance as a standby,
        moves the subscription to it, and stops the old one after the verdict. The old one finishes its tasks; tasks
        that exceed the queue's drain deadline go back to the queue.
      - List role release before this one in a play.
      - Every worker host runs the scheduler. A lease in etcd decides which one is active.
    options:
      celery_suffix:
        type: str
        default: ""
        description: For an additional application, `-NAME`. It ends the names of its files, units and programs.
      celery_application:
        type: str
        required: true
        description: Name of the application, and prefix of units.
      celery_app:
        type: str
        required: true
        description: Celery application to load, as `module:app`.
      celery_queues:
        type: list
        elements: dict
        required: true
        description: The queues, each with its own processes and limits.
        options:
          name:
            type: str
            required: true
            description: The queue's name.
          concurrency:
            type: int
            required: true
            description: Worker processes. Each runs one task at a time.
          prefetch:
            type: int
            required: true
            description: Messages that each process reserves, including the current one.
          soft_time_limit_seconds:
            type: int
            required: true
            description: After this time a task is asked to stop.
          time_limit_seconds:
            type: int
            required: true
            description: After this time a task is killed.
          memory_megabytes:
            type: int
            required: true
            description: Memory limit of one instance, for all its processes (systemd MemoryMax).
          child_megabytes:
            type: int
            required: true
            description: A process that uses more memory is replaced after its task.
          drain_deadline_seconds:
            type: int
            required: true
            description: Time for an instance to finish its tasks when it stops.
      celery_beat:
        type: list
        elements: str
        default: []
        description: Command of the scheduler, in a release's environment. Empty for no scheduler.
      celery_schedules:
        type: list
        elements: dict
        default: []
        description: Scheduled tasks.
        options:
          name:
            type: str
            required: true
            description: The entry's name.
          task:
            type: str
            required: true
            description: Name of the task.
          queue:
            type: str
            required: true
            description: Queue of the task.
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
      celery_directory:
        type: str
        default: "/srv/{{ celery_application }}"
        description: Directory of releases.
      celery_start_deadline_seconds:
        type: int
        default: 120
        description: Time for a broker to list a new worker as a consumer. On timeout, the old worker keeps running.
      celery_beat_memory_megabytes:
        type: int
        default: 256
        description: Memory limit of the scheduler.
      celery_tasks_max:
        type: int
        default: 256
        description: Limit on the processes and threads of one queue's worker, including those that tasks start.
      celery_open_files_max:
        type: int
        default: 8192
        description: Limit of open files and connections per process.
      celery_certificate_group:
        type: str
        default: ""
        description: A supplementary group for these services, if they must read a key.
