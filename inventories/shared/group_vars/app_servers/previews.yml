---
# Variables of role previews.
previews_settings: "{{ __previews_settings if inventory_hostname == previews_host else {} }}"
__previews_settings: >-
  {{ previews | previews_settings(
       application, environment=application_environment, secrets=application_secrets | default({}),
       builder_secrets=builder_secrets | default({}, true), public_hosts=public_hosts,
       has_cache=groups[caches_group] | default([]) | length > 0,
       has_standbys=groups[databases_group] | default([]) | length > 1) }}
previews_listen_address: "{{ node_address }}"
previews_packages: "{{ application.packages | default([]) + application.build_packages | default([]) }}"
previews_extensions: "{{ application.extensions | default([]) }}"
previews_cluster_addresses: >-
  {{ groups['all'] | reject('eq', 'localhost') | node_servers(hostvars) | map(attribute='address')
     + cluster_vips | map(attribute='address') if inventory_hostname == previews_host else [] }}
