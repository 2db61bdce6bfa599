---
- name: The ordinary project, with views that use a queue, a cache and uploads
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the project
      ansible.builtin.command:
        cmd: "{{ ansible_playbook_python }} -m tests.ordinary --add tests/instrumented molecule/applications/files"
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal/manage.py"
