---
# The first backup starts at once, in the background.
- name: Start the timers
  bulkhead_service:
    name: "{{ item }}.timer"
    enabled: true
    state: started
    daemon_reload: "{{ __volume_backups_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  loop: [volume-backup, volume-backup-drill, volume-backup-missing]
  when: not ansible_check_mode # in a dry run, the units may not exist yet
  register: __volume_backups_start
