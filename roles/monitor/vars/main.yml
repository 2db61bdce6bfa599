---
# Role exporters removes the programs of these directories from a host that is no longer a monitor.
__monitor_prometheus: /etc/bulkhead/monitoring/prometheus
__monitor_alertmanager: /etc/bulkhead/monitoring/prometheus-alertmanager

__monitor_addresses: "{{ monitor_members | map(attribute='address') }}"
__monitor_peers: "{{ monitor_members | rejectattr('name', 'equalto', inventory_hostname) | map(attribute='address') }}"
__monitor_rules: "{{ monitor_rule_files | rule_files(monitor_disabled_alerts, monitor_source_url) }}"
__monitor_client_tls:
  ca_file: "{{ pki_directory }}/ca.crt"
  cert_file: "{{ pki_directory }}/node.crt"
  key_file: "{{ pki_directory }}/node.key"

# A dry run on a new host: no service exists yet.
__monitor_bare: "{{ ansible_check_mode and __monitor_install is changed }}"
