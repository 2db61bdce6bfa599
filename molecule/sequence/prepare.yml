---
- name: The ordinary project, twice
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the project
      ansible.builtin.command:
        cmd: "{{ ansible_playbook_python }} -m tests.ordinary --add tests/instrumented molecule/sequence/files"
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/journal/manage.py"

    - name: Copy it for the second application
      ansible.builtin.command:
        cmd: cp -r journal notes
        chdir: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
        creates: notes
