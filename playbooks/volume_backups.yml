---
# Run after the databases, whose playbook sets up the place of the backups, and after the hosts that have the volumes.
- name: Backups of volumes
  hosts: filers:workers:app_servers
  gather_facts: false
  tasks:
    # Others trust the place of the backups already.
    - name: Give filers the cluster's CA
      ansible.builtin.include_role:
        name: pki
      when: inventory_hostname in groups[filers_group] | default([]) and volume_backups_volumes | length > 0

    - name: Set up the backups
      ansible.builtin.import_role:
        name: volume_backups
