---
# A file of its own, because the hosts would run a loop over this task at the same time.
- name: Restart {{ __valkey_restarting }}
  bulkhead_restart:
    tier: caches
    members: "{{ valkey_members | map(attribute='name') }}"
    suffix: "{{ valkey_suffix }}"
    seconds: "{{ valkey_wait_seconds }}"
  when: inventory_hostname == __valkey_restarting
  any_errors_fatal: true # if a member does not come back, the others must not restart
