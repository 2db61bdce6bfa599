---
# Converges all monitoring. Exporters come first, so that Prometheus finds every target up.
- name: Exporters
  hosts: all:!localhost
  gather_facts: false
  roles:
    - role: exporters
      tags: exporters

- name: Monitors
  hosts: monitors
  gather_facts: false
  roles:
    - role: monitor
      tags: monitor
