---
- name: Preflight
  ansible.builtin.import_tasks: preflight.yml

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Memory
  ansible.builtin.import_tasks: memory.yml
  when: release_suffix | length == 0 # for all applications

- name: Service
  ansible.builtin.import_tasks: service.yml
