---
# A file of its own, because the hosts would run a loop over this task at the same time.
- name: Restart {{ __postgres_restarting }}
  bulkhead_restart:
    tier: databases
    members: "{{ __postgres_member_names }}"
    primary_first: "{{ __postgres_leader_first }}"
    url: "{{ __postgres_rest_url }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    seconds: "{{ postgres_wait_seconds }}"
  when: inventory_hostname == __postgres_restarting
  any_errors_fatal: true # if a member does not come back, the others must not restart
