---
- name: Install the library for dynamic updates
  bulkhead_packages:
    name: [python3-dnspython]
  when: dns_failover_provider == 'rfc2136'

- name: Write the program, its driver, its settings and its unit
  bulkhead_files:
    files:
      - "{{ {'dns-failover': 'Restart bulkhead-dns-failover'} | node_programs }}"
      - path: /usr/local/lib/bulkhead/dns-driver
        source: "{{ __dns_failover_driver }}"
        mode: "0755"
        notify: Restart bulkhead-dns-failover
      - path: /etc/bulkhead/dns-failover.json
        content: "{{ __dns_failover_settings | to_nice_json }}\n"
        mode: "0600"
        secret: true
        notify: Restart bulkhead-dns-failover
      - path: "{{ __dns_failover_unit }}"
        template: bulkhead-dns-failover.service.j2
        mode: "0644"
        notify: Restart bulkhead-dns-failover
  register: __dns_failover_files

- name: Start bulkhead-dns-failover
  bulkhead_service:
    name: bulkhead-dns-failover.service
    state: started
    enabled: true
  when: not (ansible_check_mode and __dns_failover_files is changed)
