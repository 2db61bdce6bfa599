---
environment_name: gunicorn
# Tests switch to releases that a deploy before them would have pruned.
deploy_keep_releases: 100
internal_network: 198.18.16.0/24
node_memory_megabytes: 1024
virtual_addresses:
  - {name: internal, address: 198.18.16.103, kind: internal, owner: builder1}
application:
  name: example
  source: molecule/gunicorn/files/example
  requirements: requirements.txt
  wsgi: example:application
  asgi: live:application
  environment: {EXAMPLE_QUOTING: "a \"b\" $c \\d `e` #f\n\tB=\"2\""}
  secrets: []
  build:
    - [python, -c, "import pathlib, os; pathlib.Path('built').write_text(os.environ['RELEASE_ID'])"]
    - [python, collect.py]
  migrate: [python, example.py, migrate]
  static: {url: /static/, directory: public}
  media: {url: /media/, path: /mnt/uploads}
  health: {live: /livez, ready: /readyz}
  pools:
    web:
      kind: http
      port: 8001
      routes: [{path: /}]
      workers: 2
      threads: 4
      # Long enough for a test on a slow machine.
      timeout_seconds: 100
      server_timeout_seconds: 110
      queue_timeout_seconds: 50
      drain_deadline_seconds: 12
      memory_megabytes: 256
      min_healthy: 0
    api:
      kind: http
      port: 8002
      routes: [{path: /api/}]
      workers: 1
      threads: 2
      timeout_seconds: 15
      server_timeout_seconds: 18
      queue_timeout_seconds: 1
      buffered: false
      max_body_megabytes: 2
      drain_deadline_seconds: 12
      memory_megabytes: 256
      min_healthy: 0
    live:
      interface: asgi
      port: 8003
      routes: [{path: /live/}]
      workers: 1
      threads: 2
      timeout_seconds: 15
      server_timeout_seconds: 18
      queue_timeout_seconds: 3
      drain_deadline_seconds: 20
      memory_megabytes: 256
      min_healthy: 0
# Several scenarios may share two cores.
gunicorn_start_deadline_seconds: 240
application_environment: {EXAMPLE_READY: "yes"}
gunicorn_open_streams_max: 10
