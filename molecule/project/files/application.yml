---
application:
  name: journal
  source: file://REPOSITORY
  asgi: journal.asgi:application
  environment: {DJANGO_SETTINGS_MODULE: project_settings}
  secrets: [SECRET_KEY]
  migrate: [python, manage.py, migrate, --noinput]
  media: {url: /media/, volume: uploads, directory: media}
  writable: [log]
  processes:
    clock: {command: [python, manage.py, clock], single: true}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
