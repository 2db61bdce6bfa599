---
- name: Restart bulkhead-dns-failover
  ansible.builtin.systemd_service:
    name: bulkhead-dns-failover.service
    state: restarted
    daemon_reload: true
  when: __dns_failover_is_on and not ansible_check_mode
