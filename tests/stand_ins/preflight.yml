---
- name: Check the inventory
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: Digest the inputs
      stand_in_preflight:
        playbook: tests/stand_ins/site.yml
