---
# No play of playbooks/databases.yml installs HAProxy.
load_balancers:
  hosts:
    client1: {node_memory_megabytes: 2048}
