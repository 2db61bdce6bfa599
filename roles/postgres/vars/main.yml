---
__postgres_version: 17
__postgres_data_directory: /var/lib/postgresql/{{ __postgres_version }}/{{ postgres_cluster_name }}
__postgres_patroni_directory: /opt/patroni
__postgres_patroni_requirements: "{{ lookup('ansible.builtin.file', 'patroni-requirements.txt') }}"
__postgres_patroni_version: "{{ __postgres_patroni_requirements | regex_findall('patroni==([0-9.]+)') | first }}"
__postgres_rest_url: https://{{ node_address }}:8008
__postgres_curl: >-
  curl --silent --fail --noproxy '*' --cacert {{ pki_directory | quote }}/ca.crt {{ __postgres_rest_url }}
__postgres_member_names: "{{ postgres_members | map(attribute='name') }}"
__postgres_sizes: "{{ postgres_memory_megabytes | postgres_sizing(__postgres_busy_connections) }}"
# The rest of postgres_max_connections is room for more applications, and needs no work_mem yet.
__postgres_busy_connections: >-
  {{ [[150, postgres_databases | map(attribute='connections') | sum] | max, postgres_max_connections | int] | min }}

__postgres_extension_packages: >-
  {{ postgres_databases | extension_packages(__postgres_version, postgres_extension_packages) }}

# A dry run on a new host: no service exists yet.
__postgres_bare: "{{ ansible_check_mode and __postgres_install is changed }}"

__postgres_checks_backups: "{{ postgres_pgbackrest and not ansible_check_mode }}"
# A member without data that this run has not started. Handlers must not start it: it could create an empty database.
__postgres_held: "{{ __postgres_start is undefined and not __postgres_data.stat.exists | default(true) }}"
__postgres_all_empty: >-
  {{ __postgres_member_names | reject('in', ansible_play_hosts) | length == 0
     and ansible_play_hosts | map('extract', hostvars, ['__postgres_data', 'stat', 'exists']) | select | length == 0 }}

# Settings of the whole cluster, stored in etcd. The first member writes them, and later changes go through Patroni.
# Other settings made by operators (`patronictl pause`) are preserved.
__postgres_cluster_settings:
  ttl: "{{ postgres_ttl_seconds }}"
  loop_wait: "{{ postgres_loop_wait_seconds }}"
  retry_timeout: "{{ postgres_retry_timeout_seconds }}"
  primary_start_timeout: "{{ postgres_primary_start_seconds }}"
  synchronous_mode: quorum
  synchronous_mode_strict: false
  synchronous_node_count: "{{ postgres_synchronous_node_count }}"
  # The quorum decides which standby can be promoted: with enough votes it has every acknowledged commit, whatever its
  # lag. Patroni's default limit of 1 MB would leave the cluster without a primary after a bulk load. 1 TiB means no
  # limit.
  maximum_lag_on_failover: 1099511627776
  failsafe_mode: true
  # Time that the primary keeps WAL for an absent member, within postgres_kept_wal_megabytes.
  member_slots_ttl: 7d
  # Subscribers outside the cluster (postgres_import_peers). Patroni removes other slots that it did not create.
  ignore_slots: [{type: logical, plugin: pgoutput}]
  postgresql:
    use_pg_rewind: true
    use_slots: true
    # PostgreSQL needs the same values on all members, so Patroni reads these only from etcd.
    parameters:
      max_connections: "{{ postgres_max_connections }}"
      max_wal_senders: "{{ 4 + 2 * postgres_members | length }}"
      max_replication_slots: "{{ 4 + 2 * postgres_members | length }}"
      max_worker_processes: 8
      wal_level: "{{ 'logical' if postgres_import_peers else 'replica' }}"
      # A former primary rejoins with pg_rewind, which needs its WAL since the last checkpoint before the failover.
      wal_keep_size: "{{ __postgres_wal_keep_megabytes }}MB"
__postgres_wal_keep_megabytes: "{{ postgres_kept_wal_megabytes // 2 }}"

__postgres_leader: >-
  {{ __postgres_cluster.json.members | selectattr('role', 'equalto', 'leader') | map(attribute='name') | first }}
__postgres_is_leader: "{{ __postgres_leader == inventory_hostname }}"

# For what Patroni does within two or three HA loops, also on a busy host.
__postgres_ha_loop_deadline_seconds: "{{ 60 + 6 * postgres_loop_wait_seconds }}"
