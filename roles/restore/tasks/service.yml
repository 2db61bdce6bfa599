---
- name: Start the timers
  bulkhead_service:
    name: "{{ item }}.timer"
    enabled: true
    state: started
    daemon_reload: "{{ __restore_files.changed_paths | select('match', '/etc/systemd/') | length > 0 }}"
  loop: [bulkhead-marker, bulkhead-restore-weekly]
  when: not ansible_check_mode # in a dry run, the units may not exist yet
