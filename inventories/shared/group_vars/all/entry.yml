---
# What the commands of a deployer or viewer take from the host, and never from the caller (ADR 58).
base_entry_settings: "{{ __entry_settings if entry_has_keys else {} }}"
entry_has_keys: "{{ base_operators | default([]) | restricted_keys | length > 0 }}"
entry_has_deployers: "{{ 'deployer' in base_operators | default([]) | map(attribute='role', default='admin') }}"
# Takes the lock and writes the ledger for deployers. Its password is derived, like that of metrics_etcd_user.
entry_etcd_user:
  name: entry{{ login_suffix }}
  password: "{{ ('entry ' ~ etcd_operator_password) | hash('sha256') }}"
  prefix: /bulkhead/

__entry_settings:
  node_address: "{{ node_address }}"
  applications: "{{ query('per_application', '__entry_application') }}"
  disks: "{{ ([application.name] + additional_applications) | disk_places(volumes | default([], true)) }}"
  # Both users can only read.
  logins:
    etcd: "{{ metrics_etcd_user if inventory_hostname in groups | tier_hosts(group='databases') else none }}"
    rabbitmq: "{{ __entry_broker_login if inventory_hostname in groups | tier_hosts(group='brokers') else none }}"
  deploys: "{{ __entry_deploys if entry_has_deployers else none }}"

__entry_deploys:
  ticket_secret: "{{ ('ticket ' ~ etcd_operator_password) | hash('sha256') }}"
  etcd: "{{ entry_etcd_user if inventory_hostname in groups | tier_hosts(group='databases') else none }}"
  servers: "{{ groups | tier_hosts(group='app_servers') | node_servers(hostvars) | items2dict('name', 'address') }}"
  applications: "{{ query('per_application', '__entry_deployed') | items2dict('name', 'settings') }}"
__entry_deployed:
  name: "{{ application.name }}"
  settings:
    entries: "{{ ['wsgi', 'asgi'] | map('extract', application | described) | select | list }}"
    after: "{{ (application | described).after }}"
    ports: "{{ application | http_pools | map(attribute='port') | list }}"
    builder: "{{ __entry_builder if inventory_hostname in groups | tier_hosts(group='builders') else none }}"
__entry_builder:
  user: "{{ builder_user | default('bulkhead-build') }}"
  directory: "{{ builder_directory | default('/var/lib/bulkhead-build') }}"
  shares_host: "{{ builder_shares_host }}"
  secrets: "{{ builder_secrets | default({}, true) }}"

__entry_broker_login: {name: "operator{{ login_suffix }}", password: "{{ rabbitmq_operator_password }}"}
__entry_application:
  name: "{{ application.name }}"
  suffix: "{{ application_suffix }}"
  pools: >-
    {{ [application.name ~ '.' if application_suffix else ''] | product((application | described).pools)
       | map('join') | list }}
