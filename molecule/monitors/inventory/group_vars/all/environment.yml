---
environment_name: monitors
internal_network: 198.18.41.0/24
node_memory_megabytes: 2048
node_networks:
  - {interface: eth0, network: 198.18.41.0/24}
virtual_addresses:
  - {name: public1, address: 198.18.41.101, kind: public, owner: lb1}
  - {name: public2, address: 198.18.41.102, kind: public, owner: lb2}
  - {name: internal, address: 198.18.41.103, kind: internal, owner: lb1}
public_names: [journal.example]
release_store: .molecule/monitors/releases
