---
# All members as {name, address}, in the same order on all hosts.
# valkey_members: required
# valkey_memory_megabytes: required
# valkey_operator_password, valkey_replication_password: required
# valkey_etcd_addresses, valkey_etcd_password: required

# Port of the members and of the load balancers in front of them.
valkey_port: 6379

# Applications, each with its own password. They share the data.
valkey_users: []

# Users that `bulkhead secrets --rotate` replaces with NAME_2, NAME_3 and so on. A full converge removes the old users.
valkey_login_names: []

# At this size, the least recently used keys are evicted. Half of the tier's memory, because a full sync to a new
# replica can need as much again while the application writes.
valkey_data_megabytes: "{{ valkey_memory_megabytes // 2 }}"

# For job queues: writes go to disk within a second, and are refused at the limit above instead of evicting keys.
valkey_persistent: false

# The members' user in etcd. It writes to /cache/.
valkey_etcd_user: cache

# Maximum time for a start, including a full sync from the primary, before the run fails.
valkey_wait_seconds: 180

# For an additional application, `-NAME`. It ends the names of its files, units and programs.
valkey_suffix: ""
