---
- name: Check the members
  ansible.builtin.assert:
    that:
      - garage_members | length >= 3
      - __garage_member.members[inventory_hostname] | default('') == node_address
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }}: garage_members needs at least three hosts, including this one at {{ node_address }}.
      Check the group object_stores.
