---
# Databases that clients reach through PgBouncer, each with its owner and the addresses of its clients. Without any, the
# role does nothing.
pgbouncer_databases: []

# This host's address. Connections to PostgreSQL use the local socket.
pgbouncer_address: "{{ node_address }}"
pgbouncer_port: 6432

# Connections to PostgreSQL for each database, whatever the number of clients. More than a few for each core only help
# transactions that wait, for example for another service.
pgbouncer_connections: 50

# Each client that is connected takes about 50 KB, most of it for TLS.
pgbouncer_max_clients: 10000

# A client that waits this long for a connection to PostgreSQL is disconnected. Shorter than a request may take.
pgbouncer_queue_timeout_seconds: 20

# Lets the local user prometheus read the statistics (role exporters).
pgbouncer_monitored: false

# Directory of the node's key and certificates, and the group that can read the key (role pki).
pgbouncer_pki_directory: /etc/bulkhead/pki
pgbouncer_pki_group: bulkhead-pki
