---
- name: Every tier, the virtual IPs and the first release
  ansible.builtin.import_playbook: ../cluster/converge.yml
