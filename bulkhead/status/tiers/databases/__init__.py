"""The status of PostgreSQL, etcd and the backups."""
