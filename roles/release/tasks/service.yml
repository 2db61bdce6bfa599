---
- name: Start bulkhead-egress
  bulkhead_service:
    name: bulkhead-egress{{ release_suffix }}.service
    state: started
    enabled: true
  when: release_denied_addresses | length > 0 and not (ansible_check_mode and release_settings_written is changed)

- name: Start bulkhead-catch-up
  bulkhead_service:
    name: bulkhead-catch-up{{ release_suffix }}.service
    state: started
    enabled: true
  when: release_hosts | length > 1 and not (ansible_check_mode and release_settings_written is changed)

- name: Start bulkhead-memory
  bulkhead_service:
    name: bulkhead-memory.service
    state: started
    enabled: true
  when: not (ansible_check_mode and release_settings_written is changed)
