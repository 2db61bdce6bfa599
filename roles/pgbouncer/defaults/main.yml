---
# Databases that clients reach through PgBouncer, each with its owner and the addresses of its clients. Without any, the
# role does nothing.
pgbouncer_databases: []

pgbouncer_port: 6432

# Connections to PostgreSQL per database, regardless of the number of clients. More than a few per core only help
# transactions that wait, for example for another service.
pgbouncer_connections: 50

# Each client connection uses about 50 KB, mostly for TLS.
pgbouncer_max_clients: 10000

# A client that waits this long for a connection to PostgreSQL is disconnected. Shorter than the request timeout.
pgbouncer_queue_timeout_seconds: 20

# Lets the local user prometheus read the statistics (role exporters).
pgbouncer_monitored: false
