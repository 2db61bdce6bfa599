---
- name: Install the program for additional applications
  bulkhead_files:
    files:
      - "{{ ['applications'] | node_programs }}"

- name: Reserve the names of additional applications, and stop removed ones
  ansible.builtin.command:
    cmd: /usr/local/lib/bulkhead/applications {{ item }} {{ '--dry-run' if ansible_check_mode else '' }}
    removes: /usr/local/lib/bulkhead/applications
  loop: "{{ __base_application_commands }}"
  register: __base_application
  changed_when: __base_application.stdout is match('reserved|stopped')
  check_mode: false
  any_errors_fatal: true
  tags: covered

- name: Let later converges check that
  bulkhead_check:
    succeeds: test -z "$(/usr/local/lib/bulkhead/applications {{ item }} --dry-run 2>&1)"
  loop: "{{ __base_application_commands }}"
