---
# Patroni reads its file before its next HA loop, and reports a second later which settings need a restart. Requests for
# /cluster also advance `dcs_last_seen`, so only a full loop interval shows that a loop has run.
- name: Read the time of Patroni's last HA loop
  ansible.builtin.uri: &ask_patroni
    url: "{{ __postgres_rest_url }}/patroni"
    ca_path: "{{ pki_directory }}/ca.crt"
    status_code: [200, 503] # 503: Patroni is up, but PostgreSQL is not running
  register: __postgres_last_round

- name: Wait for Patroni's next HA loop
  bulkhead_wait:
    uri: *ask_patroni
    until: >-
      result.json.dcs_last_seen | default(0) > __postgres_last_round.json.dcs_last_seen + postgres_loop_wait_seconds + 1
    seconds: "{{ __postgres_ha_loop_deadline_seconds }}"
