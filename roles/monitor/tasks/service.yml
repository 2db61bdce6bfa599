---
- name: Apply changes
  ansible.builtin.meta: flush_handlers

- name: Start Prometheus and Alertmanager
  bulkhead_service:
    name: "{{ item }}"
    enabled: true
    state: started
  loop: [prometheus-alertmanager.service, prometheus.service]
  when: not __monitor_bare

# Prometheus replays its write-ahead log first, which can take minutes.
- name: Wait until both are ready
  bulkhead_wait:
    uri:
      url: https://{{ node_address | host_and_port(item) }}/-/ready
      ca_path: "{{ __monitor_client_tls.ca_file }}"
      client_cert: "{{ __monitor_client_tls.cert_file }}"
      client_key: "{{ __monitor_client_tls.key_file }}"
      use_proxy: false
    seconds: 360
  loop: [9093, 9090]
  when: not ansible_check_mode
  tags: covered

- name: Let later converges check that both are ready
  bulkhead_check:
    succeeds: >-
      curl --silent --fail --noproxy '*' --cacert {{ __monitor_client_tls.ca_file | quote }}
      --cert {{ __monitor_client_tls.cert_file | quote }} --key {{ __monitor_client_tls.key_file | quote }}
      https://{{ node_address | host_and_port(item) }}/-/ready
  loop: [9093, 9090]
