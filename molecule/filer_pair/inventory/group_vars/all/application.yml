---
# The forge, with one pool for everything over HTTPS.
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
      {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 8, timeout_seconds: 60,
       server_timeout_seconds: 300, drain_deadline_seconds: 310, queue_timeout_seconds: 20,
       memory_megabytes: 512, min_healthy: 0}
  queues:
    default:
      {concurrency: 1, prefetch: 1, soft_time_limit_seconds: 240, time_limit_seconds: 270, drain_deadline_seconds: 280,
       memory_megabytes: 256}
