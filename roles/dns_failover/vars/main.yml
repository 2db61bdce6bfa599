---
__dns_failover_is_on: "{{ dns_failover_provider != '' and inventory_hostname in dns_failover_hosts }}"
__dns_failover_unit: /etc/systemd/system/bulkhead-dns-failover.service
__dns_failover_driver: >-
  {{ dns_failover_provider | project_script('dns_failover_provider') if '/' in dns_failover_provider
     else role_path ~ '/files/' ~ dns_failover_provider ~ '.py' }}
__dns_failover_settings:
  host: "{{ inventory_hostname }}"
  peers: "{{ dns_failover_hosts | list | node_servers(hostvars) | items2dict(key_name='name', value_name='address') }}"
  port: "{{ dns_failover_port }}"
  addresses: "{{ dns_failover_hosts }}"
  names: "{{ (dns_failover_names or all_public_names | default(public_names)) | map('lower') }}"
  health_path: "{{ haproxy_health_path }}"
  private_checks: "{{ dns_failover_private_checks | bool }}"
  secrets: "{{ dns_failover_secrets }}"
