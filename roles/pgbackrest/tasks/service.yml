---
# The first backup follows a minute later, so that this run need not wait for it.
- name: Start the timer of the backups
  bulkhead_service:
    name: postgres-backup.timer
    enabled: true
    state: started
    daemon_reload: "{{ __pgbackrest_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  when: not ansible_check_mode # in a dry run, the unit may not exist yet
  register: __pgbackrest_start
