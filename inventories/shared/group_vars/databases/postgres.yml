---
postgres_cluster_name: "{{ environment_name }}"
postgres_members: "{{ groups[databases_group] | node_servers(hostvars) }}"
postgres_etcd_addresses: "{{ postgres_members | map(attribute='address') }}"
postgres_etcd_user: patroni{{ login_suffix }}
postgres_etcd_password: "{{ etcd_patroni_password }}"
postgres_rest_password: "{{ patroni_rest_password }}"
postgres_memory_megabytes: "{{ node_memory_megabytes | memory_share('databases') }}"
# On a broker, WAL must be dropped before RabbitMQ's disk alarm blocks publishers.
postgres_reserved_disk_megabytes: >-
  {{ 2048 + rabbitmq_disk_free_megabytes | default(rabbitmq_memory_megabytes | default(0)) | int }}
postgres_monitored: "{{ groups | tier_hosts(group='monitors') | length > 0 }}"

# Only with backups (role pgbackrest).
postgres_archive_command: >-
  {{ ('/usr/local/lib/bulkhead/pgbackrest-push ' ~ pgbackrest_stanza ~ ' %p' if pgbackrest_s3
      else '/usr/bin/pgbackrest --stanza=' ~ pgbackrest_stanza ~ ' archive-push %p')
     if pgbackrest_key and (pgbackrest_hosts or pgbackrest_s3) else '' }}

# PgBouncer needs fewer connections than its clients. This limit stays the same when it is turned on or off, because the
# application's servers switch only after the databases. The exporter may have 5 connections.
postgres_max_connections: >-
  {{ ([postgres_databases | map(attribute='connections') | sum,
       query('per_application', '__postgres_peak') | sum if all_applications | selectattr('pooling') | list
       else 0] | max
      + (5 if postgres_monitored else 0))
     | connection_limit(__postgres_smallest_host_megabytes, postgres_reserved_connections | default(8)) }}
# All members must have the same limit.
__postgres_smallest_host_megabytes: >-
  {{ groups[databases_group] | map('extract', hostvars, 'node_memory_megabytes') | map('int') | min }}

# The peak number of connections that the application's pools and queues can hold. Migrations run before that peak,
# while the share reserved for the release switch is free.
__postgres_clients: >-
  {{ application | database_connections(groups[app_servers_group] | default([]) | length,
                                        groups[workers_group] | default([]) | length, deploy_at_once) }}
__postgres_pooled: >-
  {{ application | pooled_connections(groups[workers_group] | default([]) | length,
                                      pgbouncer_connections | default(50)) }}
__postgres_peak: >-
  {{ [__postgres_clients.total, __postgres_pooled.total if application.pooling | default('', true) else 0] | max }}

# One database for each application.
postgres_databases: "{{ query('per_application', '__postgres_database') }}"
__postgres_database:
  name: "{{ application.name }}"
  owner: "{{ application.name }}"
  login: "{{ application.name }}{{ login_suffix }}"
  password: "{{ postgres_application_password }}"
  connections: "{{ (__postgres_pooled if application.pooling | default('', true) else __postgres_clients).total }}"
  # PgBouncer has its own limit, and servers that have not switched to it yet need more. Beside other applications,
  # direct connections need a limit too.
  limit: "{{ -1 if application.pooling | default('', true) and not additional_applications else __postgres_peak }}"
  collation: "{{ application.collation | default('und', true) }}"
  extensions: "{{ application.extensions | default([]) }}"
  # Clients come through HAProxy, which passes connections on in TCP mode: PostgreSQL sees the load balancer's
  # address, not the client's. The clients' addresses allow direct connections during work on the load balancers.
  client_addresses: >-
    {{ (groups | tier_hosts(group='load_balancers') + groups | tier_hosts(runs_application=true))
       | unique | node_servers(hostvars) | map(attribute='address') }}

# Patroni reads the CAs again only with a new certificate or a new path. After `bulkhead secrets.recover`, it must trust
# the second CA before any host can get a new certificate, so the path is spelled differently meanwhile.
postgres_api_ca_file: >-
  {{ pki_directory }}/{{ './' if pki_second_ca_key | default('') and not pki_ca_key | default('') else '' }}ca.crt
