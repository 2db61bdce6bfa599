---
# Hosts of other tiers that relay the owners of addresses between load balancers.
- name: Witnesses of the addresses' owners
  hosts: witnesses
  gather_facts: false
  tasks:
    - name: Set up the witness
      ansible.builtin.import_role:
        name: keepalived
        tasks_from: witness
