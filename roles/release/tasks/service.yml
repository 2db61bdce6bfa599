---
- name: Start bulkhead-catch-up
  bulkhead_service:
    name: bulkhead-catch-up{{ release_suffix }}.service
    state: started
    enabled: true
  when: release_hosts | length > 1 and not (ansible_check_mode and release_settings_written is changed)
