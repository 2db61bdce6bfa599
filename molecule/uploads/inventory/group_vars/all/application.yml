---
application:
  name: journal
  source: .molecule/uploads/journal  # prepare.yml puts it there
  wsgi: journal.wsgi:application
  environment: {DJANGO_SETTINGS_MODULE: cluster_settings}
  secrets: [SECRET_KEY]
  migrate: [python, -m, django, migrate, --noinput]
  health: {live: /health, ready: /health}
  media: {volume: uploads}
  pools:
    # The limits are for the file of 1 GiB.
    web: {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 4, timeout_seconds: 900,
          max_body_megabytes: 1100}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}
