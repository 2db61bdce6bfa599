---
environment_name: project
internal_network: 198.18.23.0/24
node_networks:
  - {interface: eth0, network: 198.18.23.0/24}
# There is no keepalived: prepare.yml adds the addresses to the only load balancer.
virtual_addresses:
  - {name: public, address: 198.18.23.101, kind: public, owner: lb1}
  - {name: internal, address: 198.18.23.103, kind: internal, owner: lb1}
public_names: [journal.example]
volumes:
  - {id: uploads, quota_gigabytes: 1, state: active}
