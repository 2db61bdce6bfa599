---
# Run after the databases, whose playbook sets up the backup repositories, and after the hosts that have the volumes.
- name: Volume backups
  hosts: filers:workers:app_servers:object_stores
  vars: {independent_hosts: true}
  gather_facts: false
  tasks:
    # The other hosts already trust the backup repository.
    - name: Install the cluster's CA on filers
      ansible.builtin.include_role:
        name: pki
      when: inventory_hostname in groups[filers_group] | default([]) and volume_backups_volumes | length > 0

    - name: Set up the backups
      ansible.builtin.import_role:
        name: volume_backups
  post_tasks:
    - name: Finish the play
      bulkhead_checkpoint: {end_of_play: true}
      tags: always
