---
# All hosts in one batch, because a new cluster needs three members.
- name: Object stores
  hosts: object_stores
  roles:
    - role: pki
      tags: pki
    - role: garage
      tags: garage
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
