---
# All filers in one batch: if one fails, the others continue. Changed settings restart one server at a time (the role's
# handler), and clients wait.
- name: Filers
  hosts: filers
  gather_facts: false
  roles:
    # A pair verifies etcd's certificates.
    - role: pki
      when: nfs_server_pair | default({}) | length > 0
    - role: nfs_server
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
