---
# Inputs without a safe default, required in meta/argument_specs.yml: celery_application, celery_app, celery_queues.

# Command of the scheduler, in a release's environment. Empty for no scheduler.
celery_beat: []

# Scheduled tasks, written to /etc/<application>/schedules.json for the scheduler.
celery_schedules: []

# Directory of releases, with the links `current` and `previous`.
celery_directory: "/srv/{{ celery_application }}"

# Time for a broker to list a new worker as a consumer. On timeout, the old worker keeps running.
celery_start_deadline_seconds: 120

# The scheduler only holds a few rows and messages.
celery_beat_memory_megabytes: 256

# Limit on the processes and threads of one queue's worker, including those that tasks start (git, hg).
celery_tasks_max: 256

celery_open_files_max: 8192

# A supplementary group for these services. None by default, because they need no key (ADR 7).
celery_certificate_group: ""

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
celery_suffix: ""
