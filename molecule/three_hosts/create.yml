---
# First, because the lab generates the secrets that the description lists.
- name: The application
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Generate the ordinary project and its description
      ansible.builtin.command:
        cmd: "{{ ansible_playbook_python }} -m tests.ordinary {{ '--cache' if groups.get('caches') else '' }}"
        creates: "{{ lookup('ansible.builtin.env', 'BULKHEAD_STATE') }}/inventory/group_vars/all/application.yml"

- name: The outsider
  ansible.builtin.import_playbook: outsider.yml

- name: Every host
  ansible.builtin.import_playbook: ../../lab/create.yml
