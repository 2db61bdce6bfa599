"""Variables that earlier versions read. A project that sets one gets a warning, and keeps working."""

_BY_ROLE = {
    "base": "disk_budget",
    "celery": "beat_drain_deadline_seconds",
    "etcd": "address compaction_hours old_patroni pki_directory pki_group version",
    "exporters": "address pki_directory pki_group",
    "fencing": "databases_group",
    "garage": "address",
    "gunicorn": "disk_budget keepalive_seconds",
    "haproxy": "patroni_port retry_after_seconds",
    "journal_upload": "address enabled",
    "monitor": "address pki_directory pki_group",
    "nfs_server": "pki_directory",
    "pgbackrest": "address pki_directory pki_group",
    "pgbouncer": "address pki_directory pki_group",
    "pki": "renew_on_deploy",
    "postgres": "address patroni pki_directory pki_group slow_statement_milliseconds",
    "rabbitmq": "address pki_directory pki_group",
    "repository_ssh": "alive_count alive_interval_seconds drain_deadline_seconds keys_user login_tries",
    "valkey": "address pki_directory pki_group",
    "volume_backups": "address disk_budget pki_directory",
}
REMOVED_VARIABLES = frozenset(f"{role}_{name}" for role, names in _BY_ROLE.items() for name in names.split())
