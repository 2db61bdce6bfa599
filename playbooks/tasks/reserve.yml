---
# Before any file of an additional application, because a host refuses a name that has files already.

- name: Reserve the applications' names, if role base has not run
  ansible.builtin.include_role:
    name: base
    tasks_from: applications.yml
  when: __base_application is not defined
