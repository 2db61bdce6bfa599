---
- name: Check whether this host has slots for previews
  ansible.builtin.stat:
    path: /etc/bulkhead/previews.json
    get_checksum: false
  register: __previews_installed

- name: Remove the previews and their slots
  ansible.builtin.include_tasks: remove.yml
  when: __previews_installed.stat.exists
