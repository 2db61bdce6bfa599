---
- name: Configure
  ansible.builtin.import_tasks: configure.yml
  when: __journal_upload_is_on

- name: Retire
  ansible.builtin.import_tasks: retire.yml
  when: not __journal_upload_is_on
