---
environment_name: swap
node_memory_megabytes: 512
firewall_enabled: false
volumes: []
application:
  name: example
  source: molecule/swap
  wsgi: example:application
application_environment: {}
