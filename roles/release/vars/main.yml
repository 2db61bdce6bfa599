---
# Settings of `release` for this host. The roles of the services add files to release.d.
__release_settings:
  application: "{{ release_application }}"
  directory: "{{ release_directory }}"
  environment_file: "/etc/{{ release_application }}/environment"
  migrate: "{{ release_migrate }}"
  migrate_deadline_seconds: "{{ release_migrate_deadline_seconds }}"
  groups: "{{ __release_more_groups }}"
  links: "{{ release_links }}"
  description: "{{ release_description }}"

__release_peer_group:
  host: "{{ inventory_hostname }}"
  addresses: "{{ release_hosts | items2dict(key_name='name', value_name='address') }}"
  port: "{{ release_catch_up_port }}"

__release_more_groups: "{{ [release_certificate_group] | select | list }}"

# A leading `-` allows the directory to be missing, such as the mount point of a volume.
__release_created_paths: "{{ release_writable_paths | reject('match', '-') | map('regex_replace', '^[+]', '') }}"

__release_trusted_file: /usr/local/share/ca-certificates/bulkhead.crt
__release_cluster_cas: >-
  {{ [pki_ca_certificate | default(''), pki_second_ca_certificate | default('')]
     + pki_trusted_certificates | default([]) }}

# Only schedulers need etcd's password. They read environment.direct, and pools and queues do not.
__release_all_settings: "{{ release_environment | combine(release_secret_environment) | dict2items }}"
__release_common_settings: "{{ __release_all_settings | rejectattr('key', 'eq', 'ETCD_PASSWORD') | items2dict }}"
__release_direct_settings: >-
  {{ __release_all_settings | selectattr('key', 'eq', 'ETCD_PASSWORD') | items2dict
     | combine(release_direct_environment) }}

__release_memory_plan: >-
  {{ release_memory_limits | memory_plans(release_application, __release_memory_use.stdout | from_json) }}
__release_limited_units: >-
  {{ ([release_application] + release_memory_limits | list) | unique | product(['-*@*.service']) | map('join')
     | map('quote') | join(' ') }}

__release_egress_table: bulkhead_egress{{ release_suffix | replace('-', '_') }}
