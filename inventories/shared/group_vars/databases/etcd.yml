---
# etcd runs on the database hosts. It holds the lease of Patroni's primary, and the operations' lock and ledger.
etcd_members: "{{ groups[databases_group] | node_servers(hostvars) }}"
etcd_cluster_token: bulkhead-{{ environment_name }}
etcd_users: >-
  {{ [__etcd_users, query('per_application', '__etcd_scheduler')] | flatten
     + (__etcd_cache_users if groups[caches_group] | default([]) | length > 0 else [])
     + ([__filer_etcd_user] if volumes | default([], true) | selectattr('peer', 'defined') | list else [])
     + ([entry_etcd_user] if entry_has_deployers else [])
     + ([metrics_etcd_user] if groups | tier_hosts(group='monitors') | length > 0 or entry_has_keys else []) }}
etcd_previous_root_passwords: >-
  {{ previous_passwords | previous_logins('etcd_root_password', 'root') | map(attribute='password') }}
etcd_login_names: >-
  {{ ['patroni', 'scheduler', 'cache', 'filer', 'metrics', 'entry']
     + ['scheduler-'] | product(additional_applications) | map('join') }}
__etcd_users:
  - {name: "patroni{{ login_suffix }}", password: "{{ etcd_patroni_password }}", prefix: /service/}
  - {name: operator, password: "{{ etcd_operator_password }}", prefix: /bulkhead/}
__etcd_scheduler:
  name: scheduler{{ application_suffix }}{{ login_suffix }}
  password: "{{ etcd_scheduler_password }}"
  prefix: /scheduler{{ application_suffix }}/
# The lease of the cache's primary.
__etcd_cache_users:
  - {name: "cache{{ login_suffix }}", password: "{{ etcd_cache_password }}", prefix: /cache/}
