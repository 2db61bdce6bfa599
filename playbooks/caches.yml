---
# After the databases, whose etcd keeps the primary's lease. Changed settings restart one member at a time (the role's
# handler), so the cache keeps its data.
- name: Caches
  hosts: caches
  vars: {recorded_applications: "{{ additional_caches }}"}
  roles:
    - role: pki
      tags: pki
    - role: valkey
      tags: valkey
  tasks:
    - name: Repeat this for the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars: {application_roles: [valkey]}
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
