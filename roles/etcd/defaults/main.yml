---
# All members as {name, address}, in the same order on all hosts. `name` is the host's name in the inventory. The number
# must be odd: four members tolerate no more failures than three.
# etcd_members: required
# etcd_root_password: required

# Only root can change its own password, so the role needs the one that etcd still has.
etcd_previous_root_passwords: []

# Path of your own `etcd` binary on the controller, relative to the project. Empty: the release that Bulkhead pins. A
# change causes a rolling restart.
etcd_program: ""

# Clusters with the same token could mix up their members.
etcd_cluster_token: bulkhead

# Users as {name, password, prefix}. Each can read and write only keys with its prefix. They need passwords, because
# etcd's JSON gateway, which Patroni uses, ignores certificate names.
etcd_users: []

# Users that `bulkhead secrets --rotate` replaces with NAME_2, NAME_3 and so on. A full converge removes the old users.
etcd_login_names: []

# Somewhat more than etcd's defaults of 100 ms and 1 s, so that a busy host with two cores is not considered dead. An
# election renews leases, so it delays Patroni's failover. If members are in different data centres, raise both values,
# and keep the election timeout at ten heartbeats or more.
etcd_heartbeat_milliseconds: 150
etcd_election_milliseconds: 1500

# Above this size etcd refuses writes. Leases, locks and the ledger need far less. Memory use grows with the size.
etcd_quota_megabytes: 512

# Maximum time for a start, a restart or a join before the run fails.
etcd_wait_seconds: 90
