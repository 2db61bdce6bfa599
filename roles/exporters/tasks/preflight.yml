---
# From the parent directory, because the module warns about a missing one.
- name: List the configured monitoring programs
  ansible.builtin.find:
    paths: /etc/bulkhead
    file_type: directory
    recurse: true
    depth: 2
    patterns: [monitoring, prometheus*]
  register: __exporters_configured

- name: Remove the programs that this host no longer needs
  ansible.builtin.include_tasks: retire.yml
  when: __exporters_obsolete | length > 0 or (exporters_monitors | length == 0 and __exporters_configured.matched > 0)

- name: Skip clusters without monitors
  ansible.builtin.meta: end_role
  when: exporters_monitors | length == 0
