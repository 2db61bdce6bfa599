---
application:
  name: journal
  source: .molecule/dead_host/journal  # prepare.yml puts it there
  wsgi: journal.wsgi:application
  celery: journal.celery:app
  environment: {DJANGO_SETTINGS_MODULE: journal.settings}
  secrets: [SECRET_KEY]
  migrate: [python, -m, django, migrate, --noinput]
  hold_reads: true
  health: {live: /health, ready: /health}
  pools:
    web: {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 4}
  queues:
    default: {concurrency: 1}
  timers:
    tick: {command: [python, --version], every_seconds: 20, timeout_seconds: 15}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
