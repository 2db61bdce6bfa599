---
application:
  name: shop
  source: .molecule/applications/journal  # prepare.yml puts it there
  wsgi: journal.wsgi:application
  celery: journal.celery:app
  environment: {DJANGO_SETTINGS_MODULE: service_settings}
  secrets: [SECRET_KEY]
  migrate: [python, -m, django, migrate, --noinput]
  health: {live: /health, ready: /health}
  media: {volume: uploads}
  pools:
    web: {workers: 1, threads: 4}
  queues:
    default: {concurrency: 1}
  timers:
    tick: {command: [python, -c, pass], every_seconds: 120}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
