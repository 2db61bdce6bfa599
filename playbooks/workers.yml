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
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
