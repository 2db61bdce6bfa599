---
# Without monitors, no host has exporters.
exporters_monitors: "{{ groups | tier_hosts(group='monitors') | node_servers(hostvars) }}"
exporters_suffix: "{{ application_suffix }}"
exporters_ports: "{{ groups | exporter_ports(inventory_hostname) }}"
