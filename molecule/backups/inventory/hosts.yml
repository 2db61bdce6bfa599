---
all:
  children:
    databases:
      hosts:
        db1: {ansible_host: 198.18.30.41}
        db2: {ansible_host: 198.18.30.42}
        db3: {ansible_host: 198.18.30.43}
    builders:
      hosts:
        builder1: {ansible_host: 198.18.30.61, node_memory_megabytes: 1024}
    # Also the client of bench/database.
    app_servers:
      hosts:
        builder1:
    load_balancers:
      hosts:
        lb1: {ansible_host: 198.18.30.11}
        lb2: {ansible_host: 198.18.30.12}
      vars:
        lab_cloud_image: true
        lab_cpu_shares: 8192 # keepalived needs the CPU several times a second, even on a busy machine
        # Set when the container is created, because /proc/sys is read-only inside it.
        lab_sysctls:
          - net.ipv4.ip_forward=1
          - net.ipv4.tcp_early_demux=0
          - net.ipv4.conf.all.arp_ignore=1
          - net.ipv4.conf.all.arp_announce=2
  vars:
    lab_name: bulkhead-backups
    lab_network: 198.18.30.0/24
    environment_name: backups
    internal_network: 198.18.30.0/24
    node_memory_megabytes: 512
    public_names: [forge.example]
    virtual_addresses:
      - {name: public1, address: 198.18.30.101, kind: public, owner: lb1}
      - {name: internal, address: 198.18.30.103, kind: internal, owner: lb1}
    node_networks:
      - {interface: eth0, network: 198.18.30.0/24}
