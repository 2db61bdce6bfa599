---
valkey_members: "{{ groups[caches_group] | node_servers(hostvars) }}"
valkey_suffix: "{{ application_suffix }}"
valkey_memory_megabytes: "{{ node_memory_megabytes | memory_share('caches') }}"
valkey_persistent: "{{ application.job_queue | default(false) }}"
valkey_login_names: ["{{ application.name }}"]
valkey_users:
  - {name: "{{ application.name }}{{ login_suffix }}", password: "{{ valkey_application_password }}"}

# The primary's lease is in the databases' etcd, so two members are enough for a failover.
valkey_etcd_addresses: "{{ groups[databases_group] | node_servers(hostvars) | map(attribute='address') }}"
valkey_etcd_user: cache{{ login_suffix }}
valkey_etcd_password: "{{ etcd_cache_password }}"
