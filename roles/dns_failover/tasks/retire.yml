---
- name: Check whether DNS failover is installed
  ansible.builtin.stat:
    path: "{{ __dns_failover_unit }}"
  register: __dns_failover_installed

- name: Stop bulkhead-dns-failover
  ansible.builtin.systemd_service:
    name: bulkhead-dns-failover.service
    state: stopped
    enabled: false
  when: __dns_failover_installed.stat.exists

- name: Remove its token, its programs and its unit
  bulkhead_files:
    files:
      - path:
          - /etc/bulkhead/dns-failover.json
          - /usr/local/lib/bulkhead/dns-driver
          - /usr/local/lib/bulkhead/dns-failover
          - "{{ __dns_failover_unit }}"
        absent: true
        secret: true
  when: __dns_failover_installed.stat.exists
