---
# Hosts that build releases. Only they need a package index.
- name: Builders
  hosts: builders
  vars: {independent_hosts: true}
  roles:
    - role: builder
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
