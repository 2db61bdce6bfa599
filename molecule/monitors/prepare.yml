---
- name: The application of the scenario hosts, with a view, a task and a query that misbehave
  ansible.builtin.import_playbook: ../hosts/prepare.yml
  vars:
    hosts_more_files: molecule/monitors/files/application
