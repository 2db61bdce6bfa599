---
# Run after the databases, because the application needs one to start. Changed pools reload on one host at a time
# (throttle in the role's handlers), so the tier keeps serving.
- name: Application servers
  hosts: app_servers
  vars: {independent_hosts: true}
  roles:
    - role: pki
    - role: nfs_client
    - role: release
    - role: gunicorn
    - role: repository_ssh
    - role: previews
  tasks:
    - name: Repeat this for the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars: {application_roles: [release, gunicorn]}
      loop: "{{ additional_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
