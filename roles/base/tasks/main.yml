---
- name: Preflight
  ansible.builtin.import_tasks: preflight.yml

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Operators
  ansible.builtin.import_tasks: operators.yml

- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Service
  ansible.builtin.import_tasks: service.yml

- name: Disk budget
  ansible.builtin.import_tasks: disk.yml

- name: Proxy updates
  ansible.builtin.import_tasks: proxy_update.yml

- name: Additional applications
  ansible.builtin.import_tasks: applications.yml
  when: __base_application_commands | length > 0
