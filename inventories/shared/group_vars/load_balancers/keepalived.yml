---
# The VRRP instances of this load balancer. IPv6 addresses need node_address_ipv6 on each load balancer.
keepalived_instances: >-
  {{ cluster_vips | keepalived_instances(inventory_hostname, groups[load_balancers_group], hostvars, node_networks,
                                         cloud is defined) if cluster_vips else [] }}

# The address on which load balancers and witnesses exchange VIP ownership.
keepalived_node_address: "{{ node_address }}"
keepalived_peers: "{{ groups[load_balancers_group] | reject('in', [inventory_hostname]) | node_servers(hostvars) }}"
keepalived_witnesses: >-
  {{ groups[witnesses_group] | default([]) | node_servers(hostvars)
     or (keepalived_peers if keepalived_peers_are_witnesses and keepalived_peers | length >= 2 else []) }}
# If true, the last survivor of three load balancers releases its VIPs too. So this is the default only without an
# internal VIP, where load balancers share their hosts with other tiers.
keepalived_peers_are_witnesses: "{{ not cluster_vips | addresses_of_kind('internal') }}"

# HAProxy's connection limit, with front ends for the primary, the standbys, the brokers and the cache.
keepalived_connections: >-
  {{ haproxy_memory_megabytes
     | haproxy_process_connections(3 + [groups[caches_group] | default([]), uploads_hosts] | select | length) }}

# In a cloud, load balancers move addresses through its API. Only a lab sets an endpoint, for its emulator.
keepalived_cloud: >-
  {{ {'provider': cloud.provider, 'region': cloud.region, 'interface': cloud_interface,
      'endpoint': cloud_endpoint | default('')} if cloud is defined
     else {'provider': 'script', 'interface': inventory_hostname} if keepalived_move_script else {} }}
keepalived_cloud_addresses: >-
  {{ virtual_addresses | keepalived_cloud_addresses(cloud_private_addresses | default({}))
     if cloud is defined else cluster_vips | keepalived_floating_ips if keepalived_move_script else [] }}

# Elsewhere, the operator's script can move public addresses (docs/load-balancers.md#floating-ips).
keepalived_move_script: >-
  {{ floating_ip_script | project_script('floating_ip_script') if floating_ip_script | default('', true) else '' }}
keepalived_move_secrets: "{{ floating_ip_secrets | default({}) }}"
