---
# Turns the hosts' firewall on or off, and updates its rules (docs/network.md#firewall).
- name: Firewall
  hosts: all:!localhost
  vars: {independent_hosts: true}
  gather_facts: false
  roles:
    - role: firewall
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
