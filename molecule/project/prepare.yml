---
- name: The addresses of the load balancer
  hosts: load_balancers
  gather_facts: false
  tasks:
    - name: Add the addresses, which keepalived would add
      ansible.builtin.command:
        cmd: ip address replace {{ item.address }}/24 dev eth0
      loop: "{{ virtual_addresses }}"
      changed_when: true

- name: The Git repository of the project
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
    project_state: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}"
  tasks:
    - name: Create the repository
      ansible.builtin.shell:
        cmd: |
          set -eu
          {{ ansible_playbook_python }} -m tests.ordinary --add tests/instrumented molecule/project/files/application
          cd "{{ project_state }}/journal"
          git init --quiet --initial-branch main
          git add .
          git -c user.name=Alice -c user.email=alice@journal.example commit --quiet --message 'First edition'
        creates: "{{ project_state }}/journal/.git"

    - name: Describe the application with the repository's URL
      ansible.builtin.copy:
        content: >-
          {{ lookup('ansible.builtin.file', 'application.yml') | replace('REPOSITORY', project_state ~ '/journal') }}
        dest: "{{ project_state }}/inventory/group_vars/all/application.yml"
        mode: "0600"

    - name: Generate the secrets that the description names
      ansible.builtin.command:
        cmd: >-
          {{ ansible_playbook_python }} -m bulkhead.config.secrets
          --output {{ project_state }}/inventory/group_vars/all/secrets.yml
      changed_when: true
