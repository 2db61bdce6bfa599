---
# Describes this application for Bulkhead. docs/application.md explains each field, and has the defaults of others.
application:
  name: hello
  source: examples/hello
  wsgi: hello.wsgi:application
  celery: hello.celery:app
  beat: [python, manage.py, beat]
  environment: {DJANGO_SETTINGS_MODULE: hello.settings}
  secrets: [DJANGO_SECRET_KEY]
  build: [[python, manage.py, collectstatic, --noinput]]
  migrate: [python, manage.py, migrate, --noinput]
  health: {live: /livez, ready: /readyz}
  hold_reads: false  # it reads from the standbys during a failover
  media: {volume: uploads, optional: true}
  queues: {default: {}}
  schedules:
    answer_rest: {task: hello.answer_rest, queue: default, every_seconds: 60}

# Settings that depend on the environment.
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
