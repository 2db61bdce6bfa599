---
all:
  children:
    load_balancers:
      hosts:
        host1: {ansible_host: 198.18.59.11}
        host2: {ansible_host: 198.18.59.12}
        host3: {ansible_host: 198.18.59.13}
    app_servers:
      hosts: {host1: {}}  # until its uploads have moved
    databases:
      hosts: {host1: {}, host2: {}, host3: {}}
    object_stores:
      hosts: {host1: {}, host2: {}, host3: {}}
    builders:
      hosts: {host1: {}}
  vars:
    lab_name: bulkhead-uploads
    lab_network: 198.18.59.0/24
