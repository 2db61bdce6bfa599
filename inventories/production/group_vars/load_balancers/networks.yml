---
# The interfaces of the load balancers and their networks. Each VIP goes to the interface of its network.
node_networks:
  - {interface: eth0, network: 192.0.2.0/24}
  - {interface: eth1, network: 198.51.100.0/24}
