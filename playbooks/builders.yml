---
# Hosts that build releases. Only they need a package index.
- name: Builders
  hosts: builders
  vars: {independent_hosts: true, recorded_applications: "{{ additional_applications }}"}
  roles:
    - role: builder
  tasks:
    - name: Repeat this for the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars: {application_roles: [builder]}
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
