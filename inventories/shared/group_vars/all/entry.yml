---
# What the commands of a viewer take from the host, and never from the caller (ADR 58).
base_entry_settings: "{{ __entry_settings if entry_has_keys else {} }}"
entry_has_keys: "{{ base_operators | default([]) | restricted_keys | length > 0 }}"

__entry_settings:
  node_address: "{{ node_address }}"
  applications: "{{ query('per_application', '__entry_application') }}"
  disks: "{{ ([application.name] + additional_applications) | disk_places(volumes | default([], true)) }}"
  # Both users can only read.
  logins:
    etcd: "{{ metrics_etcd_user if inventory_hostname in groups | tier_hosts(group='databases') else none }}"
    rabbitmq: "{{ __entry_broker_login if inventory_hostname in groups | tier_hosts(group='brokers') else none }}"

__entry_broker_login: {name: "operator{{ login_suffix }}", password: "{{ rabbitmq_operator_password }}"}
__entry_application:
  name: "{{ application.name }}"
  suffix: "{{ application_suffix }}"
  pools: >-
    {{ [application.name ~ '.' if application_suffix else ''] | product((application | described).pools)
       | map('join') | list }}
