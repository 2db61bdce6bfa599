---
# Variables of role release, the same on every host that runs the application.
release_application: "{{ application.name }}"
release_suffix: "{{ application_suffix }}"
release_migrate: "{{ application.migrate | default([]) }}"
release_hosts: "{{ groups | tier_hosts(runs_application=true) | node_servers(hostvars) }}"
release_pki_group: "{{ pki_group }}"
release_trusted_certificates: >-
  {{ [pki_ca_certificate, pki_second_ca_certificate | default('')] | select | sort
     + pki_trusted_certificates | default([])
     if groups | tier_hosts(needs_system_ca=true) | length > 0 else [] }}
release_user_id: "{{ application_user_id }}"
release_packages: "{{ application.packages | default([]) }}"
# Each application changes the others' limits. They are all written with the first, so that the others can be skipped.
release_memory_limits: "{{ {} if application_suffix else node_memory_megabytes | memory_limits }}"
release_links: "{{ application | release_links }}"
# Mount points of the volumes, and of uploaded files elsewhere. The leading `-` allows the directory to be missing.
release_writable_paths: >-
  {{ (['-/srv/volumes'] if volumes | length > 0 else []) + volumes | local_volume_paths
     + (['-' ~ media_root] if media_root and not media_root.startswith('/srv/volumes/') else [])
     + release_links.values() | select('match', '/var/lib/') | list }}
# A cloud's metadata service gives credentials to any local user. A bucket for uploads needs those if it has no key.
release_denied_addresses: >-
  {{ [] if uploads_s3 | default({}, true) and not uploads_s3.key | default('', true)
     else ['169.254.0.0/16', 'fd00:ec2::254'] }}

# The application connects to PostgreSQL through the internal address. One port routes to the primary, the other to the
# standbys, which serve reads while there is no primary. It connects to the brokers through the same address, or
# directly. Its scheduler keeps a lease in etcd.
release_environment: >-
  {{ {'DATABASE_DIRECT_PORT': __release_direct_ports.DATABASE_PORT}
     | combine({'DATABASE_POOLING': __release_pooling} if __release_pooling else {},
       application.environment | default({}), application_environment,
       __release_pooled_ports if __release_pooling else __release_direct_ports, {
       'NODE_NAME': inventory_hostname,
       'DATABASE_HOST': internal_addresses | first,
       'DATABASE_NAME': application.name,
       'DATABASE_USER': application.name ~ login_suffix,
       'DATABASE_SSLMODE': 'verify-full',
       'DATABASE_SSLROOTCERT': pki_directory ~ '/ca.crt',
       'VOLUMES': volumes | volume_places | to_json,
     }, {'MEDIA_ROOT': media_root} if media_root else {},
     __release_broker if groups[brokers_group] | default([]) | length > 0 else {},
     __release_scheduler if inventory_hostname in groups[workers_group] | default([]) else {}) }}
# Includes DATABASE_URL and the like, and the application's aliases. The application's own settings override these.
release_secret_environment: >-
  {{ __release_secrets
     | combine(release_environment
               | derived_settings(__release_secrets, application.aliases | default({}, true), cache=__release_cache,
                                  database_scheme=__release_database_scheme)) }}
release_own_settings: "{{ application | own_settings(application_environment, application_secrets | default({})) }}"
release_description: "{{ application | converged_fields }}"
# With PgBouncer, commands such as migrations and the scheduler still connect directly.
release_direct_environment: >-
  {{ release_environment | direct_settings(__release_secrets, application.aliases | default({}, true),
                                           __release_direct_ports, database_scheme=__release_database_scheme)
     if __release_pooling else {} }}
__release_pooling: "{{ application.pooling | default('', true) }}"
__release_direct_ports: {DATABASE_PORT: "5432", DATABASE_STANDBY_PORT: "5433"}
__release_pooled_ports: {DATABASE_PORT: "6432", DATABASE_STANDBY_PORT: "6433"}
# GeoDjango has its own database engine, and other libraries do not know its scheme.
__release_database_scheme: >-
  {{ 'postgis' if 'postgis' in application.extensions | default([], true) else 'postgresql' }}
__release_cache: >-
  {{ {'address': internal_addresses | first, 'port': application | footprint('cache_port'),
      'user': application.name ~ login_suffix, 'password': valkey_application_password,
      'jobs': application.job_queue | default(false)}
     if groups[caches_group] | default([]) | length > 0 and application.cache | default(true) is not false else {} }}
__release_secrets: >-
  {{ dict(__release_secret_names | zip(__release_secret_names | map('extract', application_secrets)))
     | combine({'DATABASE_PASSWORD': postgres_application_password},
               __release_uploads if uploads_s3 | default({}, true) else {},
               __release_object_store if uploads_volume else {},
               {'BROKER_PASSWORD': rabbitmq_application_password}
               if groups[brokers_group] | default([]) | length > 0 else {},
               {'ETCD_PASSWORD': etcd_scheduler_password}
               if inventory_hostname in groups[workers_group] | default([]) else {}) }}
__release_uploads:
  UPLOADS_S3_OPTIONS: >-
    {{ uploads_s3 | storage_options(query('vars', uploads_s3.key, uploads_s3.secret)
                                    if uploads_s3.key | default('', true) else []) }}
__release_object_store: >-
  {{ uploads_key | object_store_settings(internal_addresses | first, pki_directory ~ '/ca.crt',
                                         uploads_published_url) }}
__release_secret_names: "{{ application.secrets | default([]) }}"
__release_broker:
  BROKER_ADDRESSES: >-
    {{ groups[brokers_group] | node_servers(hostvars)
       | broker_addresses(internal_addresses, 5671) }}
  BROKER_USER: "{{ application.name }}{{ login_suffix }}"
  BROKER_VHOST: "{{ application.name }}"
  BROKER_CA_FILE: "{{ pki_directory }}/ca.crt"
  QUEUES: "{{ application | queues | map(attribute='name') | join(',') }}"
__release_scheduler:
  SCHEDULES_FILE: "/etc/{{ application.name }}/schedules.json"
  ETCD_ADDRESSES: >-
    {{ groups[databases_group] | node_servers(hostvars) | map(attribute='address') | product([':2379'])
       | map('join') | join(',') }}
  ETCD_USER: scheduler{{ application_suffix }}{{ login_suffix }}
  ETCD_PREFIX: /scheduler{{ application_suffix }}/
  ETCD_CA_FILE: "{{ pki_directory }}/ca.crt"
