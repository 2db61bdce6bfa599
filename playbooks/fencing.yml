---
# Isolates the database hosts that `bulkhead db.promote` has replaced from all other hosts, until they are rebuilt.
- name: Check for fenced hosts
  hosts: all:!localhost
  gather_facts: false
  roles:
    - role: fencing
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
