---
environment_name: swap
internal_network: 198.18.77.0/24
node_memory_megabytes: 512
virtual_addresses:
  - {name: internal, address: 198.18.77.103, kind: internal, owner: worker1}
firewall_enabled: false
volumes: []
application:
  name: example
  source: molecule/swap
  wsgi: example:application
application_environment: {}
