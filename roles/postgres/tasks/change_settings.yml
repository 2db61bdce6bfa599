---
- name: Send the cluster's settings to one member
  ansible.builtin.uri:
    url: "{{ __postgres_rest_url }}/config"
    method: PATCH
    body_format: json
    body: "{{ __postgres_cluster_settings }}"
    ca_path: "{{ pki_directory }}/ca.crt"
    client_cert: "{{ pki_directory }}/node.crt"
    client_key: "{{ pki_directory }}/node.key"
    url_username: patroni
    url_password: "{{ postgres_rest_password }}"
    force_basic_auth: true
  run_once: true
  changed_when: true
  no_log: true

# Patroni writes this file after it has applied the settings, and knows which of them need a restart.
- name: Wait until all members have applied them
  bulkhead_wait:
    slurp:
      src: "{{ __postgres_data_directory }}/patroni.dynamic.json"
    until: __postgres_stored | combine(__postgres_cluster_settings, recursive=true) == __postgres_stored
    seconds: "{{ postgres_wait_seconds }}"
  vars:
    __postgres_stored: "{{ result.content | b64decode | default('{}', true) | from_json }}"
