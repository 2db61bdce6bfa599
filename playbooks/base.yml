---
# Basic configuration of all hosts: names, operators, sshd, journal, time, kernel settings.
- name: Base system
  hosts: all:!localhost
  vars: {independent_hosts: true}
  gather_facts: false
  roles:
    - role: base
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
