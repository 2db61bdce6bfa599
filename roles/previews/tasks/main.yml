---
- name: Install
  ansible.builtin.import_tasks: install.yml
  when: previews_settings | length > 0

- name: Configure
  ansible.builtin.import_tasks: configure.yml
  when: previews_settings | length > 0

- name: Retire
  ansible.builtin.import_tasks: retire.yml
  when: previews_settings | length == 0
