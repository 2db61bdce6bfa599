---
# Run after the brokers, which workers need to start. Changed queues restart on one host at a time (throttle in the
# handlers of role release), so the other hosts keep working.
- name: Workers
  hosts: workers
  vars: {independent_hosts: true}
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
      loop: "{{ additional_applications }}"
      loop_control: {loop_var: application_scope}
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
