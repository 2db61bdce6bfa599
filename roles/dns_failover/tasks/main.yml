---
- name: Configure
  ansible.builtin.import_tasks: configure.yml
  when: __dns_failover_is_on

- name: Retire
  ansible.builtin.import_tasks: retire.yml
  when: not __dns_failover_is_on
