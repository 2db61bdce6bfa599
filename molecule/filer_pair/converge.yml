---
- name: Every tier
  ansible.builtin.import_playbook: ../../playbooks/site.yml

- name: The release
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_become: false
  tasks:
    - name: Deploy it
      ansible.builtin.command:
        argv: [bulkhead, deploy, --yes, --bake, "0"]
        chdir: "{{ playbook_dir }}/../.."
      register: filer_pair_deploy
      changed_when: filer_pair_deploy.stdout is not search('Nothing was changed')
      when: not ansible_check_mode
