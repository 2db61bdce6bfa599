---
# Run after the brokers, which workers need to start. Changed queues restart on one host at a time (throttle in the
# handlers of role release), so the other hosts keep working.
- name: Workers
  hosts: workers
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
    - role: celery
    - role: processes
  tasks:
    - name: Repeat this for the additional applications
      ansible.builtin.include_tasks: tasks/application.yml
      vars: {application_roles: [release, celery, processes]}
      loop: "{{ recorded_applications | pending_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
