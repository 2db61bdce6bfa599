---
- name: The ordinary project, with uploads of any name and size
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the project
      ansible.builtin.command:
        cmd: "{{ ansible_playbook_python }} -m tests.ordinary --add tests/instrumented molecule/uploads/files"
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal/manage.py"
