---
# Hosts of other tiers that relay VIP ownership between load balancers, to prevent split-brain.
- name: Witnesses
  hosts: witnesses
  vars: {independent_hosts: true}
  gather_facts: false
  tasks:
    - name: Set up the witness
      ansible.builtin.import_role:
        name: keepalived
        tasks_from: witness
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
