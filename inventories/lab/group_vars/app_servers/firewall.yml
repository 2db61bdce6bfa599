---
# bench/proxy and bench/compare connect to the pools from this machine.
firewall_open_ports:
  - {port: 8001, sources: [198.18.0.1]}
  - {port: 18001-18002, sources: [198.18.0.1]}
