---
- name: The application
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the ordinary project and its description
      ansible.builtin.command:
        cmd: "{{ ansible_playbook_python }} -m tests.ordinary"
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/inventory/group_vars/all/application.yml"

- name: Every host
  ansible.builtin.import_playbook: ../../lab/create.yml
