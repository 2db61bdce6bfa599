---
- name: Every tier and the first release
  ansible.builtin.import_playbook: ../cluster/converge.yml
