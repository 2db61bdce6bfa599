---
# The description of the application, from which every tier derives its part. docs/application.md explains each field.
# Values must be literal, because the operations read them too. Settings that differ between environments go into
# application_environment at the end of this file.
application:
  # Name of the system user, database, database role and directory below /srv, and prefix of systemd units.
  name: forge
  # Directory of the source, relative to the project's root.
  source: examples/forge
  # Locked requirements with hashes, relative to the source.
  requirements: requirements.txt
  # WSGI application for Gunicorn.
  wsgi: forge.wsgi:application
  # Celery application, and the command of the scheduler.
  celery: forge.celery:app
  beat: [python, manage.py, beat]
  # Public settings that are the same in all environments. Bulkhead adds DATABASE_*.
  environment:
    DJANGO_SETTINGS_MODULE: forge.settings
  # Names of secret settings. Their values are in application_secrets, in the environment's vault.
  secrets:
    - DJANGO_SECRET_KEY
    - FORGE_OPERATOR_TOKEN
  # Debian packages that the application needs.
  packages: [git, mercurial]
  # Commands that the builder runs once, in the release's environment.
  build:
    - [python, -m, django, collectstatic, --noinput]
  # Command that runs once per deploy, before the first server switches.
  migrate: [python, -m, django, migrate, --noinput]
  # Command that lists repositories and moves them between volumes (examples/forge/HOSTING.md).
  storage: [python, manage.py, forge_repositories]
  # During a database failover, it serves reads from the standbys, so they need not wait.
  hold_reads: false
  health:
    # Returns 200 while the process works, whatever the state of other services.
    live: /livez
    # Returns 200 while this host can serve, even if a shared service is down.
    ready: /readyz

  # Each pool has its own processes, limits and queue, so a flood on the API does not affect the pages.
  pools:
    web:
      kind: http
      # Port of the pool's servers on the application servers' internal address.
      port: 8001
      # Conditions on host, path (prefix) and header {name, value}. The most specific route of all pools wins.
      routes:
        - {path: /}
      # Gunicorn processes on each host, and threads per process. Every thread can use a database connection. Excess
      # requests wait in a queue.
      workers: 2
      threads: 4
      # Each timeout must be longer than the one before: Gunicorn's, HAProxy's, and the drain deadline.
      timeout_seconds: 30
      server_timeout_seconds: 35
      drain_deadline_seconds: 60
      # A request waits this long for a free server, then the client gets 503.
      queue_timeout_seconds: 10
      # Limit for one instance. During a deploy, two instances run side by side.
      memory_megabytes: 384
      # Operations refuse to leave fewer servers than this in service.
      min_healthy: 1
    api:
      kind: http
      port: 8002
      routes:
        - {path: /api/}
      workers: 1
      threads: 4
      timeout_seconds: 30
      server_timeout_seconds: 35
      drain_deadline_seconds: 60
      queue_timeout_seconds: 5
      memory_megabytes: 384
      min_healthy: 1

  # Each queue has its own worker on every worker host, so that one kind of task cannot starve another. The first queue
  # is the default.
  queues:
    default:
      # Concurrent tasks on each worker host. Each can use a database connection.
      concurrency: 2
      # Messages that a process reserves, including the current one. More would wait behind a long task.
      prefetch: 1
      # Each time must be longer than the one before: the task is asked to stop, it is killed, the drain deadline.
      soft_time_limit_seconds: 60
      time_limit_seconds: 70
      drain_deadline_seconds: 80
      # Limit for one instance. During a deploy, two instances run side by side.
      memory_megabytes: 384
    # Tasks that can take minutes and are not urgent.
    maintenance:
      concurrency: 1
      prefetch: 1
      soft_time_limit_seconds: 240
      time_limit_seconds: 270
      drain_deadline_seconds: 300
      memory_megabytes: 256

  # Scheduled tasks, in UTC. This one removes old sessions, jobs and runs at night.
  schedules:
    housekeeping:
      task: forge.housekeeping
      queue: maintenance
      cron: "15 3 * * *"
      # A missed run is caught up once.
      missed: catch_up

# Numeric user and group of the application. They own the files on volumes, so they are the same on all hosts and never
# change. Debian assigns system users from both ends of 100 to 999, so this number is free.
application_user_id: 640

# Settings that differ between environments. Templates are possible here.
application_environment:
  FORGE_ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"
  FORGE_TRUSTED_ORIGINS: "{{ ['https://'] | product(public_hosts) | map('join') | join(',') }}"

# Public names and addresses of the application. A wildcard starts with a dot here, as in Django's ALLOWED_HOSTS.
public_hosts: >-
  {{ [public_names | map('replace', '*', ''), cluster_vips | addresses_of_kind('public'),
      public_load_balancers | map(attribute='address')] | flatten }}

# DNS names of the public addresses. They are added to the certificate.
public_names: []
