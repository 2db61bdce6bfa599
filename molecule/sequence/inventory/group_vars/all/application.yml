---
application:
  name: journal
  source: .molecule/sequence/journal  # prepare.yml puts it there
  wsgi: journal.wsgi:application
  environment: {DJANGO_SETTINGS_MODULE: cluster_settings}
  secrets: [SECRET_KEY]
  migrate: [python, -m, django, migrate, --noinput]
  health: {live: /health, ready: /health}
  pools:
    web: {kind: http, port: 8001, routes: [{path: /}], workers: 1, threads: 4, memory_megabytes: 192}
application_environment: {ALLOWED_HOSTS: "{{ public_hosts | join(',') }}"}

# No step deploys it, and every step must keep its rows and its release.
applications:
  notes:
    slot: 1
    public_names: [notes.example]
    application:
      source: .molecule/sequence/notes
      wsgi: journal.wsgi:application
      environment: {DJANGO_SETTINGS_MODULE: cluster_settings, ALLOWED_HOSTS: notes.example}
      secrets: [SECRET_KEY]
      migrate: [python, -m, django, migrate, --noinput]
      health: {live: /health, ready: /health}
      pools:
        web: {workers: 1, threads: 4, memory_megabytes: 192}
