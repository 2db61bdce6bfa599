---
# All hosts in one batch, because a new cluster needs three members.
- name: Object stores
  hosts: object_stores
  vars: {recorded_applications: "{{ additional_applications }}"}
  roles:
    - role: pki
      tags: pki
    - role: garage
      tags: garage
  tasks:
    - name: Create the buckets of the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars: {application_roles: [garage], application_tasks: bucket.yml}
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
