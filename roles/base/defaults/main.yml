---
# Operators, as a list of {name, keys, role, applications, sudo}. Each admin gets an account. Ansible's own user already
# exists and is not changed.
base_operators: []

# What the commands of restricted keys take from the host. The shared inventory sets it.
base_entry_settings: {}

# Former operators. Their accounts are locked and their keys removed. Their files stay.
base_former_operators: []

# All hosts of the inventory, so that the cluster works without DNS.
base_hosts: "{{ groups['all'] | reject('equalto', 'localhost') | list }}"

# Maximum size of the journal in megabytes. The request log has the same limit. Old entries are dropped, so it must hold
# a burst of failed requests.
base_journal_megabytes: 500

# Age at which journal entries are removed, in days.
base_journal_days: 14

# Time servers of systemd-timesyncd. Empty keeps those of the distribution. Other time daemons keep their servers.
base_time_servers: []

# Kernel settings. A container cannot change them.
base_kernel_settings:
  net.core.somaxconn: 4096
  net.ipv4.tcp_syncookies: 1
  # Detects connections to dead peers in two minutes instead of two hours.
  net.ipv4.tcp_keepalive_time: 60
  net.ipv4.tcp_keepalive_intvl: 10
  net.ipv4.tcp_keepalive_probes: 6
  vm.swappiness: 10

# Kernel settings of a tier, added to the above.
base_kernel_settings_extra: {}

# Daily security updates, except for the packages below.
base_unattended_security_updates: true

# Packages that the daily update leaves out, because their services would restart on all hosts at about the same time.
# HAProxy and nginx are updated weekly instead, on one host at a time and without a restart.
base_never_unattended:
  - erlang-
  - etcd-
  - haproxy
  - keepalived
  - nfs-
  - nftables
  - nginx
  - patroni
  - pgbackrest  # its version must be the same on all hosts
  - pgbouncer
  - postgresql-
  - rabbitmq-
  - restic-rest-server
  - rpcbind
  - valkey

# The free space that uploads, their backups, builds and other writers leave (docs/hosts.md#disk-space).
# The shared inventory adds what PostgreSQL and RabbitMQ need on the host.
base_disk_reserve_megabytes: 1536
