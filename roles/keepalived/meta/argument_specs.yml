---
argument_specs:
  main:
    short_description: Virtual IP (VIP) failover between load balancers
    description:
      - Each VIP has a VRRP instance, with unicast between the load balancers. A VIP fails over when HAProxy, keepalived
        or the host of its owner fails. It moves back only with C(bulkhead lb.failback).
      - Addresses on an interface have a lifetime of one second. C(bulkhead-address-guard) renews it while keepalived is
        running. C(bulkhead-hand-over) prepares the firewall rules for planned moves.
      - C(bulkhead-lb-invariants.timer) runs checks every minute, and writes the results for Debian's
        prometheus-node-exporter.
      - A file C(/run/keepalived/hold/NAME) with a number other than 0 keeps the address NAME away from this host. An
        empty file does not. C(/usr/local/lib/bulkhead/keepalived-state) shows the state of each address on the host.
    options:
      keepalived_instances:
        type: list
        elements: dict
        required: true
        description: One instance per VIP, from the filter C(keepalived_instances).
        options:
          name:
            type: str
            required: true
            description: Name of the address in the inventory.
          address:
            type: str
            required: true
            description: The VIP with its prefix length.
          interface:
            type: str
            required: true
            description: Interface of this host for the VIP.
          vrrp_interface:
            type: str
            required: true
            description: Interface of this host for VRRP, in the network of C(source).
          router_id:
            type: int
            required: true
            description: VRRP router id of the instance, 1 to 255.
          priority:
            type: int
            required: true
            description: Priority of this host for the address, 1 to 254.
          source:
            type: str
            required: true
            description: This host's own address, of the same family as the VIP.
          peers:
            type: list
            elements: str
            required: true
            description: Addresses of the other load balancers. Packets from other hosts are ignored.
      keepalived_node_name:
        type: str
        default: "{{ inventory_hostname }}"
        description: Name of this host in keepalived.
      keepalived_node_address:
        type: str
        required: true
        description: This host's own address, as the other load balancers and the witnesses know it.
      keepalived_guard_port:
        type: int
        default: 8406
        description: UDP port on which load balancers and witnesses exchange VIP ownership.
      keepalived_peers:
        type: list
        elements: dict
        required: true
        description: The other load balancers.
        options:
          name: &name
            type: str
            required: true
            description: Name of the host in the inventory.
          address: &address
            type: str
            required: true
            description: Address of the host, of the same family as this host's.
      keepalived_witnesses:
        type: list
        elements: dict
        default: []
        description:
          - Three or five hosts that relay VIP ownership between load balancers. A load balancer that reaches neither a
            peer nor a majority of the witnesses releases its VIPs. If only the link between two load balancers is down,
            the one that has held a VIP longer keeps it.
          - If it equals C(keepalived_peers), the load balancers in a minority release their addresses.
        options:
          name: *name
          address: *address
      keepalived_advertisement_seconds:
        type: float
        default: 0.1
        description: >-
          Seconds between an owner's advertisements, the same on all hosts. An owner is dead after three missed ones.
      keepalived_realtime_priority:
        type: int
        default: 50
        description: Real-time priority of keepalived, 1 to 99. 0 for a normal process with nice -10.
      keepalived_connections:
        type: int
        default: 0
        description: HAProxy's connection limit (maxconn), used to size the conntrack table. 0 keeps the kernel's size.
      keepalived_check_port:
        type: int
        default: 8405
        description: Port of HAProxy's health check on 127.0.0.1.
      keepalived_check_path:
        type: str
        default: /alive
        description: Path of HAProxy's health check, which returns 200.
      keepalived_check_seconds:
        type: float
        default: 0.15
        description:
          - Seconds between two checks of HAProxy. Two failures in a row move the addresses.
          - The sum of this and C(keepalived_check_timeout_seconds) must not exceed 0.8.
      keepalived_check_timeout_seconds:
        type: float
        default: 0.5
        description: Timeout of a check, in seconds.
      keepalived_cloud:
        type: dict
        default: {}
        description:
          - The host's cloud provider. C(bulkhead-cloud-addresses) calls its API to route each address to the owner.
        options:
          provider:
            type: str
            choices: [aws, script]
            description: The provider. C(script) supports any provider, through C(keepalived_move_script).
          region:
            type: str
            description: Region of the host.
          interface:
            type: str
            description: The cloud's id of the host's network interface.
          endpoint:
            type: str
            default: ""
            description: URL of an emulator, for a lab. The host then uses no credentials and no metadata service.
      keepalived_move_script:
        type: str
        default: ""
        description: Path on the controller of the script that checks and moves a floating IP.
      keepalived_move_secrets:
        type: dict
        default: {}
        no_log: true
        description: Environment variables of that script, such as the provider's API token.
      keepalived_cloud_addresses:
        type: list
        elements: dict
        default: []
        description: The addresses that move through the cloud's API, from the filter C(keepalived_cloud_addresses).
        options:
          name: *name
          address:
            type: str
            required: true
            description: The VIP.
          elastic_ip:
            type: str
            default: ""
            description: The cloud's id of a public address.
          private_address:
            type: str
            default: ""
            description: The address of this host that the cloud translates the public one to.
          route_tables:
            type: list
            elements: str
            default: []
            description: Route tables with a route to the address.
  witness:
    short_description: A witness that prevents split-brain between load balancers
    description:
      - Relays to each load balancer which addresses the others own. It makes no decisions and stores nothing.
    options:
      keepalived_node_address:
        type: str
        required: true
        description: This host's own address, as the load balancers and the other witnesses know it.
      keepalived_guard_port:
        type: int
        default: 8406
        description: UDP port on which load balancers and witnesses exchange VIP ownership.
      keepalived_load_balancers:
        type: list
        elements: dict
        required: true
        description: The load balancers. Packets from other hosts are ignored.
        options:
          name: *name
          address: *address
