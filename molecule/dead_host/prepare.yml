---
- name: DNS failover, and a second receiver of alerts
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Add to the inventory
      ansible.builtin.copy:
        src: "{{ item.source }}"
        dest: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/inventory/{{ item.name }}"
        mode: "0600"
      loop:
        - {source: hosts.yml, name: dead_host.yml}
        - {source: variables.yml, name: group_vars/all/dead_host.yml}

    - name: Start Knot and a caching resolver on the outsider
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", -m, name_service]
      changed_when: true
