---
all:
  children:
    load_balancers:
      hosts:
        lb1: {ansible_host: 198.18.48.11, node_address_ipv6: "fd00:198:18:48::11"}
        lb2: {ansible_host: 198.18.48.12, node_address_ipv6: "fd00:198:18:48::12"}
      vars:
        lab_cpu_shares: 8192 # keepalived needs the CPU several times a second, even on a busy machine
        # Inside a container, /proc/sys is read-only.
        lab_sysctls:
          - net.ipv4.ip_forward=1
          - net.ipv4.tcp_early_demux=0
          - net.ipv4.conf.all.arp_ignore=1
          - net.ipv4.conf.all.arp_announce=2
          - net.ipv6.conf.all.forwarding=1
        node_networks:
          - {interface: eth0, network: 198.18.48.0/24}
          - {interface: eth0, network: "fd00:198:18:48::/64"}
        keepalived_realtime_priority: 0
        keepalived_advertisement_seconds: 0.5
    app_servers:
      hosts:
        app1: {ansible_host: 198.18.48.21, node_address_ipv6: "fd00:198:18:48::21"}
    databases:
      hosts:
        db1: {ansible_host: 198.18.48.41, node_address_ipv6: "fd00:198:18:48::41"}
    filers:
      hosts:
        nfs1: {ansible_host: 198.18.48.61, node_address_ipv6: "fd00:198:18:48::61"}
        nfs2: {ansible_host: 198.18.48.62, node_address_ipv6: "fd00:198:18:48::62"}
    witnesses:
      hosts:
        app1: {}
  vars:
    lab_name: bulkhead-firewall
    lab_network: 198.18.48.0/24
    lab_cloud_image: true
    environment_name: firewall
    internal_network: 198.18.48.0/24
    node_memory_megabytes: 2048
    virtual_addresses:
      - {name: public, address: 198.18.48.101, kind: public, owner: lb1}
      - {name: public6, address: "fd00:198:18:48::101", kind: public, owner: lb1}
      - {name: internal, address: 198.18.48.103, kind: internal, owner: lb1}
