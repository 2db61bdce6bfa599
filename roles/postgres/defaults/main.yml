---
# postgres_cluster_name: required
# postgres_members: required
# postgres_etcd_addresses, postgres_etcd_password: required
# postgres_rest_password, postgres_replication_password, postgres_rewind_password: required
# postgres_memory_megabytes: required

# Environment variables for pip, which installs the pinned Patroni release. For example PIP_INDEX_URL.
postgres_pip_environment: {}

# Databases, each with its owner, the owner's connection limit, and the addresses of its clients. Other databases and
# roles stay unchanged.
postgres_databases: []

# Extensions that Bulkhead does not know, each with its Debian package. The hosts must have an apt source for it.
postgres_extension_packages: {}

# Libraries of such extensions that PostgreSQL must preload. A change causes a rolling restart.
postgres_preloaded_libraries: []

# Lets the local user prometheus log in, and loads pg_stat_statements (role exporters). A change causes a rolling
# restart.
postgres_monitored: false

# Addresses of the PostgreSQL servers at the other end of `bulkhead db.import`. They may replicate from this cluster, as
# its successors or for a rollback. Members then write more WAL (wal_level: logical), and wait longer for an
# unresponsive sender (wal_receiver_timeout). Adding the first address or removing the last one causes a rolling
# restart.
postgres_import_peers: []

# A change restarts all members. Each connection is a process of a few megabytes.
postgres_max_connections: 150

# Connections for operators and Patroni, which uses up to three (superuser_reserved_connections).
postgres_reserved_connections: 8

# Patroni's user in etcd. It writes to /service/<postgres_cluster_name>/.
postgres_etcd_user: patroni

# A primary that cannot renew its lease for this long is replaced. Patroni requires at least 20, and at least loop_wait
# + 2 * retry_timeout. Otherwise a primary could be replaced while it is still retrying.
postgres_ttl_seconds: 20
postgres_loop_wait_seconds: 5
postgres_retry_timeout_seconds: 5

# A standby that is unresponsive for this long is disconnected. With PostgreSQL's default of 60 s, a standby that loses
# power could block all commits for a minute.
postgres_wal_sender_timeout_seconds: 5

# Standbys that must confirm a commit. With 1 of 2 in quorum mode, one standby can fail and commits continue. The
# primary and the faster standby have every acknowledged commit. If all standbys are down, the primary continues alone.
postgres_synchronous_node_count: 1

# Time for a crashed primary to recover before a standby takes over.
postgres_primary_start_seconds: 15

# `automatic` uses /dev/watchdog if it exists, `required` refuses promotion without it, `off` never uses it.
postgres_watchdog: automatic

# A standby that falls further behind than this fetches WAL from the archive, or is re-cloned. With backups, an idle
# cluster uses 16 MB a minute. Keeping more could fill the primary's disk.
postgres_kept_wal_megabytes: 2048

# With less free disk space, a member drops the WAL that it retains for the archive and for absent standbys. The reserve
# must last for a checkpoint under full load. 0: never drop WAL for lack of space.
postgres_reserved_disk_megabytes: 2048

# Command that archives a WAL file (%p) for backups. Empty: no archive. Turning it on or off restarts all members.
postgres_archive_command: ""

# Whether role pgbackrest manages the archive. Then no empty database is created where backups exist, and a standby that
# has fallen behind catches up from the archive. playbooks/databases.yml sets it.
postgres_pgbackrest: false

# Install and configure, but start nothing. `bulkhead recover` sets it, and then restores the data.
postgres_recovering: false

# An idle database archives its last changes after this time, which limits data loss to this interval.
postgres_archive_timeout_seconds: 60

# The CAs of the clients of Patroni's REST API.
postgres_api_ca_file: "{{ pki_directory }}/ca.crt"

# Maximum time for a start, a clone, a switchover or a restart before the run fails. Raise it to clone large databases.
postgres_wait_seconds: 300
