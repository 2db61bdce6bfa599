---
# The inventory's volumes on this filer, exported to application servers and workers.
nfs_server_volumes: "{{ volumes | filer_volumes(inventory_hostname, environment_name) }}"
nfs_server_clients: "{{ groups | tier_hosts(runs_application=true) | node_servers(hostvars) }}"
nfs_server_user_id: "{{ application_user_id }}"
nfs_server_memory_megabytes: "{{ node_memory_megabytes }}"

# etcd, on the database hosts, arbitrates between the filers of a pair.
nfs_server_pair: "{{ volumes | filer_pair(inventory_hostname, hostvars) }}"
nfs_server_etcd_addresses: >-
  {{ groups[databases_group] | node_servers(hostvars) | map(attribute='address') if nfs_server_pair else [] }}
nfs_server_etcd_user: "{{ __filer_etcd_user.name }}"
nfs_server_etcd_password: "{{ __filer_etcd_user.password if nfs_server_pair else '' }}"
nfs_server_replication_secret: >-
  {{ (('replication ' ~ etcd_operator_password) | hash('sha256'))[:48] if nfs_server_pair else '' }}
