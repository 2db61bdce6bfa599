---
# Called when every host has the new key (playbooks/old_logins.yml).
- name: Revoke old keys
  ansible.builtin.command:
    argv: ["{{ __garage_member_program }}", revoke]
  register: __garage_revoke
  changed_when: __garage_revoke.stdout | length > 0
