---
- name: Create the project
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    staging_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
    staging_inventories: "{{ staging_state }}/project/inventories"
  tasks:
    - name: Copy the inventories
      ansible.builtin.copy:
        src: inventories/
        dest: "{{ staging_inventories }}"
        mode: "0600"

    - name: Add the SSH settings of the hosts
      ansible.builtin.copy:
        content: |
          ---
          ansible_ssh_common_args: -F {{ staging_state }}/ssh_config
          mitogen_ssh_compression: false
        dest: "{{ staging_inventories }}/shared/group_vars/all/connection.yml"
        mode: "0600"

    - name: Generate the secrets of each environment
      ansible.builtin.command:
        cmd: >-
          {{ playbook_dir }}/in-environment {{ item }} {{ ansible_playbook_python }} -m bulkhead.config.secrets
          --output {{ staging_inventories }}/{{ item }}/group_vars/all/secrets.yml
        creates: "{{ staging_inventories }}/{{ item }}/group_vars/all/secrets.yml"
      loop: [production, staging]
