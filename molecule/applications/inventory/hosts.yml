---
all:
  children:
    load_balancers:
      hosts:
        host1: {ansible_host: 198.18.62.11}
        host2: {ansible_host: 198.18.62.12}
        host3: {ansible_host: 198.18.62.13}
    app_servers:
      hosts: {host1: {}, host2: {}, host3: {}}
    workers:
      hosts: {host1: {}, host2: {}, host3: {}}
    databases:
      hosts: {host1: {}, host2: {}, host3: {}}
    brokers:
      hosts: {host1: {}, host2: {}, host3: {}}
    caches:
      hosts: {host1: {}, host2: {}, host3: {}}
    object_stores:
      hosts: {host1: {}, host2: {}, host3: {}}
    builders:
      hosts: {host3: {}}
    monitors:
      hosts: {host3: {}}
  vars:
    lab_name: bulkhead-applications
    lab_network: 198.18.62.0/24
