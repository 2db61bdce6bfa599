---
- name: Restart {{ __valkey_restarting }}
  when: inventory_hostname == __valkey_restarting
  any_errors_fatal: true # if a member does not come back, the others must not restart
  block:
    - name: Switch over to an up-to-date replica
      bulkhead_hand_over:
        tier: caches
        suffix: "{{ valkey_suffix }}"
      when: valkey_members | length > 1

    - name: Restart Valkey
      ansible.builtin.systemd_service:
        name: valkey-server{{ valkey_suffix | replace('-', '@') }}.service
        state: restarted
        daemon_reload: true

    - name: Wait until the restarted member is the primary or in sync
      ansible.builtin.command:
        argv: ["{{ __valkey_member_program }}", wait, --wait, "{{ valkey_wait_seconds }}"]
      changed_when: false
