---
all:
  children:
    load_balancers:
      hosts:
        lb1: {ansible_host: 198.18.39.11}
        lb2: {ansible_host: 198.18.39.12}
      vars:
        lab_cloud_image: true
        lab_cpu_shares: 8192  # keepalived must send advertisements in time, even while other hosts are busy
        # Set when the container is created, because /proc/sys is read-only inside it.
        lab_sysctls:
          - net.ipv4.ip_forward=1
          - net.ipv4.tcp_early_demux=0
          - net.ipv4.conf.all.arp_ignore=1
          - net.ipv4.conf.all.arp_announce=2
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.39.21}
        app2: {ansible_host: 198.18.39.22}
    workers:
      hosts: {app1: {}, app2: {}}
    databases:
      hosts:
        db1: {ansible_host: 198.18.39.41}
        db2: {ansible_host: 198.18.39.42}
        db3: {ansible_host: 198.18.39.43}
    brokers:
      hosts: {db1: {}, db2: {}, db3: {}}
    witnesses:
      hosts: {db1: {}, db2: {}, db3: {}}
    caches:
      hosts: {db1: {}, db2: {}, db3: {}}
    builders:
      hosts:
        builder1: {ansible_host: 198.18.39.61}
    backups:
      hosts: {builder1: {}}
  vars:
    lab_name: bulkhead-hosts
    lab_network: 198.18.39.0/24
