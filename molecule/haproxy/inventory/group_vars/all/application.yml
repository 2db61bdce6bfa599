---
# Small numbers, so that limits are reached within a test.
application:
  name: sample
  source: molecule/haproxy/files
  requirements: requirements.txt
  wsgi: sample:application
  health: {live: /livez, ready: /readyz}
  static: {url: /static/, directory: static}
  pools:
    web:
      kind: http
      port: 8001
      routes:
        - {path: /}
      workers: 1
      threads: 2
      timeout_seconds: 30
      server_timeout_seconds: 35
      queue_timeout_seconds: 2
      drain_deadline_seconds: 60
      memory_megabytes: 64
      min_healthy: 1
    api:
      kind: http
      port: 8002
      routes:
        - {path: /api/}
        - {host: api.example}
        - {header: {name: X-Kind, value: "it's#1"}}
      workers: 1
      threads: 2
      timeout_seconds: 30
      server_timeout_seconds: 35
      queue_timeout_seconds: 2
      drain_deadline_seconds: 60
      memory_megabytes: 64
      min_healthy: 1
    raw:
      kind: tcp
      port: 8003
      listen_port: 2222
      server_timeout_seconds: 60
      queue_timeout_seconds: 2
      drain_deadline_seconds: 90
      max_connections: 2
      min_healthy: 1
