"""Backups: they survive the loss of a database host, and their secrets exist."""

from collections.abc import Iterator, Mapping

from bulkhead.config.problem import Problem
from bulkhead.preflight.cluster import Cluster

ROLE = "pgbackrest"
# Name, minimum and maximum.
LIMITS = (
    ("pgbackrest_hour", 0, 23),
    ("pgbackrest_full_days", 1, 90),
    ("pgbackrest_kept_days", 0, 3650),
    ("pgbackrest_waiting_megabytes", 64, 10**8),
    ("pgbackrest_processes", 1, 64),
)


def check(cluster: Cluster) -> list[Problem]:
    return [*_secrets(cluster), *_hosts(cluster), *_limits(cluster)]


def _secrets(cluster: Cluster) -> Iterator[Problem]:
    bucket = cluster.variable("backup_s3")
    for field in ("key", "secret"):
        name = bucket.get(field) if isinstance(bucket, Mapping) else None
        if isinstance(name, str) and not cluster.variable(name) and not cluster.is_broken(name):
            yield Problem(
                cluster.within("backup_s3", field),
                f"the secret {name} does not exist",
                name,
                "This field is the name of a secret. Add the secret itself to group_vars/all/secrets.yml.",
            )


def _hosts(cluster: Cluster) -> Iterator[Problem]:
    hosts, databases = cluster.group("backups"), cluster.group("databases")
    if len(hosts) == 1 and hosts[0] in databases and len(databases) > 1:
        yield Problem(
            f"group {cluster.group_name('backups')}",
            f"{hosts[0]} would lose the backups together with the database",
            hosts[0],
            "Add a second host, or use a host without a database, or a bucket (backup_s3).",
        )


def _limits(cluster: Cluster) -> Iterator[Problem]:
    for name, minimum, maximum in LIMITS:
        for host in cluster.hosts_with(ROLE)[:1]:
            value = cluster.setting(host, ROLE, name)
            if isinstance(value, int) and not minimum <= value <= maximum:
                yield Problem(
                    cluster.where(name, value),
                    f"must be from {minimum} to {maximum}, not {value}",
                    str(value),
                    "Change it (docs/backups.md).",
                )
