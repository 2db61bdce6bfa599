---
# Inputs without a safe default, required in meta/argument_specs.yml: nfs_server_volumes, nfs_server_clients,
# nfs_server_user_id, nfs_server_memory_megabytes.

# Derived from the host's memory. With fewer threads than concurrent requests, clients wait for each other.
nfs_server_threads: "{{ nfs_server_memory_megabytes | nfs_threads }}"

# Time after which an unresponsive client can lose its locks. The kernel's minimum is 10. With its default of 90,
# volumes would be blocked for 90 s after a restart of the filer.
nfs_server_lease_seconds: 10

# After a start, the filer only accepts reclaims of locks for this long, or until all known clients are back.
# After a failover, clients need longer to reconnect.
nfs_server_grace_seconds: "{{ 90 if nfs_server_pair else 15 }}"

# Replicates the only volume to a second filer. Empty for a single filer.
nfs_server_pair: {}

# A pair's login to etcd, for keys below /filers/, and the secret with which its two hosts recognise each other.
nfs_server_etcd_addresses: []
nfs_server_etcd_user: filer
nfs_server_etcd_password: ""
nfs_server_replication_secret: ""
