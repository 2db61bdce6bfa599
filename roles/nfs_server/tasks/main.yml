---
- name: Preflight
  ansible.builtin.import_tasks: preflight.yml

- name: Install
  ansible.builtin.import_tasks: install.yml

- name: Volumes
  ansible.builtin.import_tasks: volumes.yml

- name: Configure
  ansible.builtin.import_tasks: configure.yml

- name: Service
  ansible.builtin.import_tasks: service.yml
  when: not nfs_server_pair

- name: Pair
  ansible.builtin.import_tasks: pair.yml
  when: nfs_server_pair | length > 0
