---
- name: Preflight
  ansible.builtin.import_tasks: preflight.yml

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Service
  ansible.builtin.import_tasks: service.yml

- name: Access
  ansible.builtin.import_tasks: access.yml

- name: Leader
  ansible.builtin.import_tasks: leader.yml
