---
environment_name: nfs_client
internal_network: 198.18.29.0/24
node_memory_megabytes: 320
# No host has this address: the services that the application would use there do not run here.
virtual_addresses:
  - {name: internal, address: 198.18.29.101, kind: internal, owner: app1}
application_environment: {}
application:
  name: forge
  source: examples/forge
  requirements: requirements.txt
  wsgi: forge.wsgi:application
  health: {live: /livez, ready: /readyz}
  pools:
    web:
      kind: http
      port: 8001
      routes: [{path: /}]
      workers: 1
      threads: 2
      timeout_seconds: 30
      server_timeout_seconds: 35
      queue_timeout_seconds: 10
      drain_deadline_seconds: 60
      memory_megabytes: 64
      min_healthy: 0
volumes:
  - {id: volume1, filer: nfs1, device: /dev/ubdb, export: /srv/exports/volume1, quota_gigabytes: 1, state: active}
  - {id: volume2, filer: nfs2, device: /dev/ubdb, export: /srv/exports/volume2, quota_gigabytes: 1, state: active}
