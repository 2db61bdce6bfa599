---
# The hosts of `lab.up --hosts 7` and more. bulkhead/projects/light_lab.py adds the application servers.
all:
  children:
    # As in inventories/lab, with the memory to proxy the database connections of 200 servers.
    load_balancers:
      hosts:
        lb1: {ansible_host: 198.18.0.11}
        lb2: {ansible_host: 198.18.0.12}
      vars:
        node_memory_megabytes: 1024
        node_networks:
          - {interface: eth0, network: 198.18.0.0/24}
        lab_cpu_shares: 8192
        lab_realtime: 150000
        lab_sysctls:
          - net.ipv4.ip_forward=1
          - net.ipv4.tcp_early_demux=0
          - net.ipv4.conf.all.arp_ignore=1
          - net.ipv4.conf.all.arp_announce=2
    databases:
      hosts:
        # Enough connections for 200 servers from the start, because a change restarts PostgreSQL.
        db1: {ansible_host: 198.18.0.13, postgres_max_connections: 1400}
      vars:
        node_memory_megabytes: 2048
        # The only etcd member must renew Patroni's lease while all servers are busy.
        lab_cpu_shares: 8192
    builders:
      hosts:
        builder1: {ansible_host: 198.18.0.14}
      vars:
        node_memory_megabytes: 1024
    app_servers:
      hosts: {}
      vars:
        node_memory_megabytes: 1024
        lab_image: light
        lab_cpu_shares: 256
