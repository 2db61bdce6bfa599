---
# The smallest forge with everything in examples/forge/HOSTING.md. Operations need literal
# values.
application:
  name: forge
  source: examples/forge
  requirements: requirements.txt
  wsgi: forge.wsgi:application
  celery: forge.celery:app
  environment: {DJANGO_SETTINGS_MODULE: forge.settings}
  secrets: [DJANGO_SECRET_KEY]
  packages: [git, mercurial]
  build:
    - [python, -m, django, collectstatic, --noinput]
  migrate: [python, -m, django, migrate, --noinput]
  storage: [python, manage.py, forge_repositories]
  health: {live: /livez, ready: /readyz}
  pools:
    web:
      {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 3, timeout_seconds: 60,
       server_timeout_seconds: 65, drain_deadline_seconds: 70, queue_timeout_seconds: 20,
       memory_megabytes: 224, min_healthy: 1}
    api:
      {kind: http, port: 8002, routes: [{path: /api/}], workers: 1, threads: 3, timeout_seconds: 60,
       server_timeout_seconds: 65, drain_deadline_seconds: 70, queue_timeout_seconds: 20,
       memory_megabytes: 224, min_healthy: 1}
    git:
      {kind: http, port: 8003, routes: [{path: /git/}], workers: 1, threads: 8, timeout_seconds: 60,
       server_timeout_seconds: 300, drain_deadline_seconds: 310, queue_timeout_seconds: 20,
       memory_megabytes: 384, min_healthy: 1}
    hg:
      {kind: http, port: 8004, routes: [{path: /hg/}], workers: 1, threads: 6, timeout_seconds: 60,
       server_timeout_seconds: 300, drain_deadline_seconds: 310, queue_timeout_seconds: 20,
       memory_megabytes: 384, min_healthy: 1}
    ssh:
      {kind: tcp, port: 2222, listen_port: 2222, server_timeout_seconds: 600, queue_timeout_seconds: 20,
       drain_deadline_seconds: 600, max_connections: 24, min_healthy: 1,
       ssh: {command: [python, manage.py, repository_ssh], memory_megabytes: 256}}
  queues:
    default:
      {concurrency: 1, prefetch: 1, soft_time_limit_seconds: 240, time_limit_seconds: 270, drain_deadline_seconds: 280,
       memory_megabytes: 256}
