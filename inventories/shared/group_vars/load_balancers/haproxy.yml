---
# Variables of role haproxy, from the application and the inventory.
haproxy_node_name: "{{ inventory_hostname }}"
haproxy_node_address: "{{ node_address }}"
haproxy_load_balancers: "{{ groups[load_balancers_group] | node_servers(hostvars) }}"
# A provider may translate a host's public address, and its load balancer may use the private one. So a host without
# VIPs listens on all of its own.
haproxy_public_addresses: >-
  {{ ['0.0.0.0', '::'] if own_public_addresses or __haproxy_keeps_own_addresses
     else cluster_vips | addresses_of_kind('public') if cluster_vips else ['127.0.0.1'] }}
haproxy_health_path: "{{ '' if cluster_vips and not __haproxy_keeps_own_addresses else '/_bulkhead/health' }}"
# A floating IP is added to a live site, whose DNS records still have the hosts' own addresses.
__haproxy_keeps_own_addresses: >-
  {{ floating_ip_script | default('', true) | length > 0
     and not application | described | haproxy_has_port_conflict(ansible_port | default(22)) }}
haproxy_internal_addresses: "{{ internal_addresses }}"
haproxy_pools: "{{ query('per_application', '__haproxy_pools') | flatten }}"
__haproxy_pools: >-
  {{ application | described | haproxy_pools(groups[app_servers_group] | node_servers(hostvars)) }}
haproxy_file_urls: >-
  {{ ['static', 'media'] | map('extract', application | described) | select | map(attribute='url') | select | list }}
haproxy_postgres_servers: "{{ groups[databases_group] | default([]) | node_servers(hostvars) }}"
haproxy_failover_holds_reads: "{{ (application | described).hold_reads }}"
haproxy_uses_cache: "{{ (application | described).cache is not false }}"
haproxy_health_check_paths: "{{ (application | described).health.values() | select | unique }}"
haproxy_pgbouncer_port: "{{ 6432 if all_applications | selectattr('pooling') | list else 0 }}"
haproxy_rabbitmq_servers: "{{ groups[brokers_group] | default([]) | node_servers(hostvars) }}"
haproxy_valkey_servers: "{{ groups[caches_group] | default([]) | node_servers(hostvars) }}"
haproxy_uploads_servers: "{{ uploads_hosts | node_servers(hostvars) }}"
haproxy_uploads: "{{ (application | described).media | media_files if uploads_volume else {} }}"
haproxy_previews: >-
  {{ {'domain': previews_domain, 'host': previews_host, 'port': 8450,
      'address': ([previews_host] | node_servers(hostvars))[0].address}
     if previews_host in groups[app_servers_group] else {} }}
haproxy_pki_directory: "{{ pki_directory }}"
haproxy_fallback_certificate: "{{ pki_directory }}{{ '/public' if additional_public_names else '' }}/node.crt"
haproxy_stats_user: operator{{ login_suffix }}
haproxy_stats_previous_logins: "{{ previous_passwords | previous_logins('haproxy_stats_password', 'operator') }}"

# Host header of health checks. The application must accept it.
haproxy_check_host: "{{ public_hosts | first }}"
haproxy_site_name: "{{ public_hosts | first }}"
haproxy_public_names: "{{ public_names | default([]) }}"
haproxy_redirected_names: "{{ public_names | default([]) if redirect_other_names | default(false) else [] }}"
haproxy_site_login: "{{ site_login | default({}, true) }}"
haproxy_site_password: "{{ site_password | default('', true) }}"
haproxy_maintenance_file: "{{ maintenance_page | default('', true) }}"

haproxy_sites: "{{ query('per_application', '__haproxy_site')[1:] if additional_applications else [] }}"
haproxy_site_passwords: "{{ dict(query('per_application', '__haproxy_site_password')[1:]) }}"
__haproxy_site_password: ["{{ application_suffix }}", "{{ haproxy_site_password }}"]
__haproxy_site:
  suffix: "{{ application_suffix }}"
  names: "{{ public_names }}"
  check_host: "{{ public_hosts | first }}"
  redirected_names: "{{ haproxy_redirected_names }}"
  login: "{{ haproxy_site_login }}"
  maintenance_file: "{{ haproxy_maintenance_file }}"
  file_urls: "{{ haproxy_file_urls }}"
  health_check_paths: "{{ haproxy_health_check_paths }}"
  holds_reads: "{{ haproxy_failover_holds_reads }}"
  uses_cache: "{{ haproxy_uses_cache }}"
  uploads: "{{ haproxy_uploads }}"
  bucket: "{{ uploads_key.bucket | default('') }}"
  valkey_port: "{{ valkey_port | default(0) if application | has_cache else 0 }}"

# Half of the tier's memory. The rest is for the kernel's sockets, keepalived and the old worker after a reload.
haproxy_memory_megabytes: "{{ node_memory_megabytes | memory_share('load_balancers') // 2 }}"
