---
# The reference cluster on one machine. Values must be literal, because the operations (fab) read them too.
all:
  children:
    load_balancers:
      hosts:
        lb1: {ansible_host: 198.18.0.11}
        lb2: {ansible_host: 198.18.0.12}
      vars:
        node_memory_megabytes: 512
        node_networks:
          - {interface: eth0, network: 198.18.0.0/24}
        # An owner must send advertisements in time, even while other hosts are busy.
        lab_cpu_shares: 8192
        lab_realtime: 150000   # microseconds of each second for real-time processes, if the machine allows them
        # With networkd and cloud-init, like Debian's cloud images.
        lab_cloud_image: true
        # Set when the host is created, because /proc/sys is read-only in a container.
        lab_sysctls:
          - net.ipv4.ip_forward=1
          - net.ipv4.tcp_early_demux=0
          - net.ipv4.conf.all.arp_ignore=1
          - net.ipv4.conf.all.arp_announce=2
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.0.21}
        app2: {ansible_host: 198.18.0.22}
      vars:
        node_memory_megabytes: 3328
        # While one restarts, the other serves every request and must still pass its health checks.
        lab_cpu_shares: 8192
    workers:
      hosts:
        worker1: {ansible_host: 198.18.0.31}
        worker2: {ansible_host: 198.18.0.32}
      vars:
        node_memory_megabytes: 4096
        # A release has the same time to start here as on the application servers.
        lab_cpu_shares: 4096
    databases:
      hosts:
        db1: {ansible_host: 198.18.0.41, lab_cloud_image: true}
        db2: {ansible_host: 198.18.0.42}
        db3: {ansible_host: 198.18.0.43}
      vars:
        node_memory_megabytes: 1024
    brokers:
      hosts:
        mq1: {ansible_host: 198.18.0.51}
        mq2: {ansible_host: 198.18.0.52}
        mq3: {ansible_host: 198.18.0.53}
      vars:
        node_memory_megabytes: 1024
        # Requests that send a task wait for them.
        lab_cpu_shares: 4096
    # Three hosts that fail independently of the load balancers.
    witnesses:
      children:
        databases: {}
    builders:
      hosts:
        builder1: {ansible_host: 198.18.0.61}
      vars:
        node_memory_megabytes: 1024
    monitors:
      hosts:
        builder1: {}
