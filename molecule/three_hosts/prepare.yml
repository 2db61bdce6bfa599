---
# The variables that it writes turn ACME on, so this scenario can reach no other CA.
- name: An ACME server on the outsider
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    three_hosts_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
  tasks:
    - name: Start pebble, and point the site's name to the hosts
      ansible.builtin.command:
        cmd: >-
          {{ ansible_playbook_python }} -m tests.pebble bulkhead-three_hosts-outsider
          --variables {{ three_hosts_state }}/inventory/group_vars/all/pebble.yml
          --name journal.example --addresses 198.18.45.11 198.18.45.12 198.18.45.13
          --resolvers {{ groups['load_balancers'] | map('regex_replace', '^', 'bulkhead-three_hosts-') | join(' ') }}
        chdir: "{{ playbook_dir }}/../.."
      changed_when: true
