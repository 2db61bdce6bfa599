---
application:
  name: journal
  source: .molecule/hosts/journal  # prepare.yml puts it there
  wsgi: journal.wsgi:application
  celery: journal.celery:app
  environment: {DJANGO_SETTINGS_MODULE: cluster_settings}
  secrets: [SECRET_KEY]
  migrate: [python, -m, django, migrate, --noinput]
  health: {live: /health, ready: /health}
  pools:
    web: {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 4}
  queues:
    default: {concurrency: 1}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
