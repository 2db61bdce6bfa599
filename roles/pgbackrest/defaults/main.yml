---
# Name of the backups in the repository, the same on all hosts.
# pgbackrest_stanza: required
# pgbackrest_members: required

# Encrypts the backups. Without a key, the role does nothing. Keep a copy of it outside of the cluster.
pgbackrest_key: ""

# Earlier keys. The role replaces a host's key only if it is among these, because its backups still need it.
pgbackrest_old_keys: []

# Hosts with a repository. Each stores every backup.
pgbackrest_hosts: []

# An S3 bucket, instead of hosts. Without an access key, the members use their instance role.
pgbackrest_s3: {}
pgbackrest_s3_key: ""
pgbackrest_s3_secret: ""

# PostgreSQL's data directory on the members.
pgbackrest_data_directory: /var/lib/postgresql/17/{{ pgbackrest_stanza }}

# Directory of the repository on its host.
pgbackrest_repository_directory: /var/lib/pgbackrest

# Hour of the daily backup, in the member's local time. The default is off-peak.
pgbackrest_hour: 2

# Days between full backups. The backups in between contain only changes.
pgbackrest_full_days: 7

# The window for point-in-time recovery. 0: 35 days, so that damage can be undone after a holiday, and down to 7 while a
# repository host is short of space.
pgbackrest_kept_days: 0

# While a repository is unreachable, the primary queues WAL up to this size, and then drops it. It does so earlier if
# its free disk space falls below postgres_reserved_disk_megabytes.
pgbackrest_waiting_megabytes: 8192

# Processes that compress and transfer. More make backups faster and the primary slower.
pgbackrest_processes: 1

# Use a new database even if the repositories hold backups of an earlier one. Those are kept until an operator deletes
# them. `bulkhead converge --start-empty` sets it for one run.
pgbackrest_start_empty: false

# Port on which repository hosts accept the members.
pgbackrest_port: 8432
