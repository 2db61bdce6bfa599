---
- name: Preflight
  ansible.builtin.import_tasks: preflight.yml

# Before the packages, whose own units would listen without TLS.
- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Login
  ansible.builtin.import_tasks: login.yml

- name: Service
  ansible.builtin.import_tasks: service.yml

- name: Facts
  ansible.builtin.import_tasks: facts.yml
