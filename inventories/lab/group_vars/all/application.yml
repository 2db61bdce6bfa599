---
# A smaller version of inventories/shared, with everything from examples/forge/HOSTING.md.
application:
  name: forge
  source: examples/forge
  requirements: requirements.txt
  wsgi: forge.wsgi:application
  celery: forge.celery:app
  beat: [python, manage.py, beat]
  environment: {DJANGO_SETTINGS_MODULE: forge.settings}
  secrets: [DJANGO_SECRET_KEY, FORGE_OPERATOR_TOKEN]
  packages: [git, mercurial]
  build:
    - [python, -m, django, collectstatic, --noinput]
  migrate: [python, -m, django, migrate, --noinput]
  storage: [python, manage.py, forge_repositories]
  hold_reads: false
  health: {live: /livez, ready: /readyz}
  pools:
    web:
      {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 6, timeout_seconds: 60,
       server_timeout_seconds: 65, drain_deadline_seconds: 70, queue_timeout_seconds: 20,
       memory_megabytes: 224, min_healthy: 1}
    api:
      {kind: http, port: 8002, routes: [{path: /api/}], workers: 1, threads: 3, timeout_seconds: 60,
       server_timeout_seconds: 65, drain_deadline_seconds: 70, queue_timeout_seconds: 20,
       memory_megabytes: 224, min_healthy: 1}
    # Git and Mercurial share a pool here. With more users, give each its own (examples/forge/HOSTING.md). Requests can
    # be as large as a repository, so they are not buffered.
    repositories:
      {kind: http, port: 8003, routes: [{path: /git/}, {path: /hg/}], workers: 1, threads: 8, timeout_seconds: 290,
       server_timeout_seconds: 300, drain_deadline_seconds: 310, queue_timeout_seconds: 20,
       memory_megabytes: 384, min_healthy: 1, buffered: false}
    ssh:
      {kind: tcp, port: 2222, listen_port: 2222, server_timeout_seconds: 600, queue_timeout_seconds: 20,
       drain_deadline_seconds: 600, max_connections: 24, min_healthy: 1,
       ssh: {command: [python, manage.py, repository_ssh], memory_megabytes: 256}}
  queues:
    default:
      {concurrency: 2, prefetch: 1, soft_time_limit_seconds: 60, time_limit_seconds: 70, drain_deadline_seconds: 80,
       memory_megabytes: 384}
    maintenance:
      {concurrency: 1, prefetch: 1, soft_time_limit_seconds: 240, time_limit_seconds: 270, drain_deadline_seconds: 300,
       memory_megabytes: 256}
  schedules:
    housekeeping: {task: forge.housekeeping, queue: maintenance, cron: "15 3 * * *", missed: catch_up}
