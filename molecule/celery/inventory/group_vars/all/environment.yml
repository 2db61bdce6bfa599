---
environment_name: celery
internal_network: 198.18.18.0/24
node_memory_megabytes: 1536
# There is no load balancer: the database's own address replaces the virtual IP of the primary.
virtual_addresses:
  - {name: internal, address: 198.18.18.41, kind: internal, owner: db1}
# The forge, with queues and an entry of each kind. Operations need literal values.
application:
  name: forge
  source: examples/forge
  requirements: requirements.txt
  wsgi: forge.wsgi:application
  celery: forge.celery:app
  beat: [python, manage.py, beat]
  environment: {DJANGO_SETTINGS_MODULE: forge.settings}
  secrets: [DJANGO_SECRET_KEY]
  build:
    - [python, -m, django, collectstatic, --noinput]
  migrate: [python, -m, django, migrate, --noinput]
  health: {live: /livez, ready: /readyz}
  pools:
    web:
      kind: http
      port: 8001
      routes: [{path: /}]
      workers: 2
      threads: 4
      timeout_seconds: 30
      server_timeout_seconds: 35
      queue_timeout_seconds: 10
      drain_deadline_seconds: 60
      memory_megabytes: 384
      min_healthy: 0
  queues:
    default:
      concurrency: 2
      prefetch: 1
      soft_time_limit_seconds: 60
      time_limit_seconds: 70
      memory_megabytes: 512
      drain_deadline_seconds: 80
    # Its drain deadline is below its time limits, so that a stop requeues a task. Preflight would refuse this.
    hasty:
      concurrency: 2
      prefetch: 1
      soft_time_limit_seconds: 40
      time_limit_seconds: 50
      memory_megabytes: 384
      drain_deadline_seconds: 8
  schedules:
    # A short interval, because most of these tests wait for runs.
    every_two: {task: forge.statistics, queue: default, every_seconds: 2, missed: skip}
    housekeeping: {task: forge.housekeeping, queue: default, every_seconds: 20, missed: catch_up}
application_environment:
  FORGE_ALLOWED_HOSTS: forge.example
  FORGE_TRUSTED_ORIGINS: https://forge.example
  FORGE_LAB: "1"
# Several scenarios may share two cores.
celery_start_deadline_seconds: 240
