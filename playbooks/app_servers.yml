---
# Run after the databases, because the application needs one to start. Changed pools reload on one host at a time
# (throttle in the role's handlers), so the tier keeps serving.
- name: Application servers
  hosts: app_servers
  vars: {independent_hosts: true, recorded_applications: "{{ additional_applications }}"}
  pre_tasks:
    # Role release writes the memory limits of all applications.
    - name: Reserve the applications' names
      ansible.builtin.import_tasks: tasks/reserve.yml
      when: additional_applications | length > 0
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
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
