---
# A dry run on a host without HAProxy.
__haproxy_bare: "{{ ansible_check_mode and __haproxy_install is changed }}"

# Settings of haproxy-marks.
__haproxy_settings:
  peers: >-
    {{ haproxy_load_balancers | rejectattr('name', 'equalto', haproxy_node_name)
       | map('combine', {'port': haproxy_runtime_port}) }}
  certificate: "{{ haproxy_pki_directory }}/node.crt"
  key: "{{ haproxy_pki_directory }}/node.key"
  authority: "{{ haproxy_pki_directory }}/ca.crt"
  start_down: >-
    {{ ['postgres_'] | product(haproxy_postgres_roles | haproxy_postgres_front_ends(haproxy_pgbouncer_port)
                               | map(attribute='name')) | map('join')
       + (['valkey'] if haproxy_valkey_servers | length > 0 else []) }}

__haproxy_rules:
  - holds: >-
      {{ haproxy_load_balancers | selectattr('name', 'equalto', haproxy_node_name) | map(attribute='address') | list
         == [haproxy_node_address] }}
    otherwise: >-
      haproxy_load_balancers must contain this node with name {{ haproxy_node_name }} and address
      {{ haproxy_node_address }}. Check the load balancers in the environment's hosts.yml.
  - holds: "{{ haproxy_public_addresses | length > 0 }}"
    otherwise: >-
      haproxy_public_addresses is empty, so clients cannot reach the application. Add an address of kind public to
      virtual_addresses.
  - holds: "{{ haproxy_memory_megabytes >= 64 }}"
    otherwise: >-
      haproxy_memory_megabytes must be at least 64, not {{ haproxy_memory_megabytes }}. Use a host with more memory
      (node_memory_megabytes).
  - holds: "{{ haproxy_checks_per_second > 0 }}"
    otherwise: haproxy_checks_per_second must be at least 1, not {{ haproxy_checks_per_second }}.
  - holds: "{{ 0 <= haproxy_failover_hold_seconds <= 55 }}"
    otherwise: >-
      haproxy_failover_hold_seconds must be from 0 to 55, not {{ haproxy_failover_hold_seconds }}, because silent
      clients time out after 60 s.
  - holds: "{{ (haproxy_stats_password | string) is regex('^[!-&(-~]{8,}$') }}"
    otherwise: >-
      haproxy_stats_password must have at least 8 characters, without spaces and single quotes. Change it in the
      environment's vault.
  - holds: "{{ haproxy_repository_pattern is regex('^[^\\s\\x27\"]+$') }}"
    otherwise: >-
      haproxy_repository_pattern must be a regular expression without spaces and quotes, with the repository as its
      first group, not {{ haproxy_repository_pattern }}.
  - holds: "{{ [haproxy_error_pages, haproxy_maintenance_page, haproxy_blocked_page] | to_json is not search(\"'\") }}"
    otherwise: >-
      a title or text of haproxy_error_pages, haproxy_maintenance_page or haproxy_blocked_page contains a single quote,
      which HAProxy's configuration does not allow. Remove it.
