---
# The collectors of bulkhead-metrics.service on this host (bulkhead/node/metrics/commands.py), or none to disable one.
# An additional application has a service of its own, with the collectors that concern it.
exporters_collectors: >-
  {{ dict(__metrics_of_application | zip(__metrics_of_application | map('extract', __metrics_collectors)))
     if application_suffix else __metrics_collectors }}
__metrics_of_application: [pools, endpoints, release, logins, tasks, queue_limits, queues, cache]

__metrics_collectors:
  units:
    services: >-
      {{ (__metrics_tier_units | paired_units if __metrics_is_paired else __metrics_tier_units)
         | reject('in', [] if cluster_vips else __metrics_vip_units) | list
         + query('per_application', '__metrics_own_units')[1:] | flatten
         + (['bulkhead-firewall.service'] if firewall_enabled | default(true) | bool else [])
         + ['bulkhead-disk.service']
         + __metrics_catch_up
         + (['bulkhead-dns-failover.service'] if inventory_hostname in dns_failover_hosts | default({}) else [])
         + (['pgbouncer.service'] if __metrics_is_database and all_applications | selectattr('pooling') | list else [])
         + (['bulkhead-cloud-addresses.service'] if keepalived_cloud_addresses | default([]) else []) }}
  boots: {}
  certificates: {}
  updates: {}
  acme: "{{ {} if __metrics_is_balancer and acme_enabled | default(false) else none }}"
  vips: >-
    {{ {'host': inventory_hostname, 'addresses': cluster_vips} if __metrics_is_balancer and cluster_vips else none }}
  own_address: "{{ {} if own_public_addresses else none }}"
  pools: "{{ __metrics_pools if __metrics_is_balancer else none }}"
  endpoints: "{{ __metrics_endpoints if inventory_hostname in groups | tier_hosts(group='monitors') else none }}"
  release: "{{ {'host': inventory_hostname, 'is_worker': __metrics_is_worker} if __metrics_gets_releases else none }}"
  logins: "{{ __metrics_logins if __metrics_runs_code else none }}"
  tasks: "{{ {'group': application.name} if __metrics_is_worker else none }}"
  volumes: "{{ __metrics_volumes if __metrics_runs_code and __metrics_volumes.volumes else none }}"
  filer_pair: "{{ {'volume': nfs_server_volumes[0].id} if __metrics_is_paired else none }}"
  database_space: "{{ {} if __metrics_is_database else none }}"
  disk_budget: {}
  operations: "{{ __metrics_operations if __metrics_is_database else none }}"
  backups: "{{ {'enabled': __metrics_has_backups} if __metrics_is_database else none }}"
  backup_space: >-
    {{ {'host': inventory_hostname}
       if __metrics_has_backups and inventory_hostname in pgbackrest_hosts | map(attribute='name') else none }}
  volume_backups: "{{ __metrics_volume_backups if volume_backups_volumes else none }}"
  queue_limits: "{{ __metrics_queue_limits if __metrics_is_broker else none }}"
  queues: "{{ __metrics_queues if __metrics_is_broker else none }}"
  cache: "{{ {} if inventory_hostname in groups | tier_hosts(group='caches') and application | has_cache else none }}"
  object_store: "{{ {} if inventory_hostname in uploads_hosts else none }}"

# Reads the operations' lock and ledger. The password is derived, so that it needs no secret of its own. As with other
# users, a rotation adds a new one and removes the old one at the end of the converge.
metrics_etcd_user:
  name: metrics{{ login_suffix }}
  password: "{{ ('metrics ' ~ etcd_operator_password) | hash('sha256') }}"
  prefix: /bulkhead/
  read_only: true

__metrics_is_balancer: "{{ inventory_hostname in groups | tier_hosts(group='load_balancers') }}"
__metrics_vip_units: [keepalived.service, bulkhead-address-guard.service]
__metrics_catch_up: "{{ ['bulkhead-catch-up.service'] if __metrics_runs_code and release_hosts | length > 1 else [] }}"
__metrics_tier_units: "{{ groups | tier_values('units', inventory_hostname) }}"
__metrics_own_units: >-
  {{ (__metrics_tier_units + __metrics_catch_up) | application_units(application)
     + ['bulkhead-metrics' ~ application_suffix ~ '.service'] }}
__metrics_is_database: "{{ inventory_hostname in groups | tier_hosts(group='databases') }}"
__metrics_is_broker: "{{ inventory_hostname in groups | tier_hosts(group='brokers') }}"
__metrics_is_paired: "{{ nfs_server_pair | default({}) | length > 0 }}"
__metrics_is_worker: "{{ inventory_hostname in groups | tier_hosts(group='workers') }}"
__metrics_runs_code: "{{ inventory_hostname in groups | tier_hosts(runs_application=true) }}"
# A deploy skips workers that have nothing to run.
__metrics_gets_releases: >-
  {{ inventory_hostname in groups | tier_hosts(group='app_servers')
     or (__metrics_is_worker
         and ['queues', 'beat', 'processes', 'timers'] | map('extract', application | described) | select | list != [])
  }}
__metrics_has_backups: "{{ pgbackrest_key | length > 0 and (pgbackrest_s3 or pgbackrest_hosts) | length > 0 }}"

__metrics_pools: "{{ (application | described).pools }}"
__metrics_endpoints:
  addresses: >-
    {{ cluster_vips | selectattr('kind', 'eq', 'public') | list
       + ([{'name': 'public', 'address': public_endpoint}] if public_endpoint | default('', true) else []) }}
  hosts: "{{ [] if public_endpoint | default('', true) else public_load_balancers }}"
  port: 443
  # Passes maintenance mode and site_login (templates/haproxy/users.cfg.j2).
  headers: {X-Bulkhead-Pass: "{{ ('pass:' ~ haproxy_stats_password) | hash('sha256') }}"}
  ca_certificate: "{{ acme_ca_certificate | default('') }}"
  public_name: "{{ (public_names + ['']) | first }}"
  path: "{{ application.health.ready | default('', true) }}"
  waives_page: "{{ 'page' in application.checks.waive | default([], true) }}"
__metrics_logins:
  probes: "{{ groups | tier_values('login') }}"
  environment_file: /etc/{{ application.name }}/environment
__metrics_volumes:
  host: "{{ inventory_hostname }}"
  user: "{{ application.name }}"
  volumes: "{{ volumes | default([], true) | selectattr('state', 'eq', 'active') | list }}"
__metrics_operations:
  endpoint: "{{ node_address }}:2379"
  user: "{{ metrics_etcd_user.name }}"
  password: "{{ metrics_etcd_user.password }}"
__metrics_volume_backups:
  volumes: "{{ volume_backups_volumes | map(attribute='id') | list }}"
  standby: >-
    {{ volume_backups_volumes | selectattr('paired' if __metrics_is_paired else 'standby_for', 'defined')
       | map(attribute='id') | list }}
  repositories: "{{ volume_backup_stores | map(attribute='name') | list }}"
__metrics_queue_limits: "{{ application | queues | items2dict(key_name='name', value_name='time_limit_seconds') }}"
__metrics_queues:
  node_address: "{{ node_address }}"
  virtual_host: "{{ application.name }}"
  queues: "{{ __metrics_queue_limits | list }}"
  secrets:
    rabbitmq_operator_password:
      - {name: "operator{{ login_suffix }}", password: "{{ rabbitmq_operator_password }}"}
