---
- name: Start PgBouncer
  bulkhead_service:
    name: pgbouncer.service
    enabled: true
    state: started
    daemon_reload: "{{ __pgbouncer_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not __pgbouncer_bare
  register: __pgbouncer_start

- name: Apply changes
  ansible.builtin.meta: flush_handlers
