---
all:
  children:
    load_balancers:
      hosts:
        host1: {ansible_host: 198.18.45.11}
        host2: {ansible_host: 198.18.45.12}
        host3: {ansible_host: 198.18.45.13}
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
      hosts: {host1: {}}
  vars:
    lab_name: bulkhead-three_hosts
    lab_network: 198.18.45.0/24
    # For the test with a floating IP. Set when the container is created, because /proc/sys is read-only inside it.
    lab_sysctls:
      - net.ipv4.ip_forward=1
      - net.ipv4.tcp_early_demux=0
      - net.ipv4.conf.all.arp_ignore=1
      - net.ipv4.conf.all.arp_announce=2
