---
# After the databases, whose etcd keeps the primary's lease. Changed settings restart one member at a time (the role's
# handler), so the cache keeps its data.
- name: Caches
  hosts: caches
  roles:
    - role: pki
      tags: pki
    - role: valkey
      tags: valkey
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
