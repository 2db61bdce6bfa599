---
- name: DNS on the outsider
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Start Knot and a caching resolver
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -m, name_service]
      changed_when: true
