"""The metrics of bulkhead-metrics.service. Rules and dashboards rely on the names, so never rename one.

After a change, run `make docs`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from bulkhead.node.exposition import header, sample

PREFIX = "bulkhead_"
GAUGES = {
    "metrics_timestamp_seconds": "When this host last wrote these metrics.",
    "collector_up": "Whether a collector's last run succeeded in time. Otherwise its metrics are absent.",
    "boot_timestamp_seconds": "When this host booted.",
    "down_timestamp_seconds": "When it last ran before that.",
    "unit_active": "Whether a unit that this host's tiers require is active.",
    "unit_failed": "1 for each failed systemd unit.",
    "patch_pending": "1 for each security update, restart or reboot that waits for `patch`.",
    "certificate_start_timestamp_seconds": "Start of the validity of the host's or the CA's certificate.",
    "certificate_expiry_timestamp_seconds": "Expiry of the host's or the CA's certificate.",
    "acme_start_timestamp_seconds": "Start of the validity of a name's ACME certificate; 0 without one.",
    "acme_expiry_timestamp_seconds": "Expiry of a name's ACME certificate; 0 without one.",
    "acme_failure_timestamp_seconds": "Since when a name's ACME attempts have failed; 0 after a success.",
    "vip_assigned": "Whether this load balancer has the VIP.",
    "vip_preferred": "Whether this load balancer is the VIP's owner in the inventory.",
    "vip_blocked": "Whether an operation or a network partition keeps the VIP off this load balancer.",
    "endpoint_up": "Whether a health check through a public address succeeds from this monitor.",
    "endpoint_response_seconds": "Duration of that health check.",
    "front_page_found": "1 if `/` returns a page or a redirect, and 0 if it returns 404.",
    "front_page_waived": "1 if the description waives the check `page`.",
    "host_endpoint_up": "Whether that check succeeds through a load balancer's own public address.",
    "dead_host_in_dns": "Whether a load balancer fails that check, and is not known to have left DNS.",
    "dns_failover_failing": "Whether DNS failover cannot read or change the records from this host.",
    "deploy_missed": "Whether the host is out of service until it has caught up with a deploy.",
    "load_balancer_drained": "Whether the health URL of this load balancer fails on purpose.",
    "load_balancer_certificate_days": "Days until a certificate of this load balancer expires.",
    "pool_min_healthy": "The pool's `min_healthy`.",
    "release_info": "1 for the host's current release. The label is empty without one.",
    "service_up": "Whether a pool, queue worker, scheduler or process that should run here is running.",
    "login_refused": "Whether the database or another service refuses the application's login.",
    "worker_drained": "Whether this worker host is drained.",
    "worker_connected": "Whether a queue's running worker is connected to a broker.",
    "lease_held": "Whether this host runs the scheduler, or a process that runs once in the cluster.",
    "timer_enabled": "Whether a timer of the application is waiting for its next run.",
    "timer_interrupted": "Whether a timer's last run was on this host and did not finish.",
    "operation_running": "1 while an operation holds the environment's lock.",
    "operation_step_timestamp_seconds": "When the running operation last recorded a step.",
    "operation_target": "1 for each host that the running operation is rebooting or replacing, or will next.",
    "operation_interrupted": "1 if the last operation lost the lock without recording its end.",
    "operation_start_timestamp_seconds": "Start of one of the last 20 operations.",
    "operation_end_timestamp_seconds": "End of one of the last 20 operations.",
    "disk_room_bytes": "Free space above the reserve of the disk budget, on the file system of this path.",
    "disk_size_bytes": "Size of that file system.",
    "database_free_bytes": "Free space for PostgreSQL's data or WAL, whichever is less.",
    "backup_enabled": "Whether database backups have a key and a repository.",
    "backup_last_timestamp_seconds": "End of the last database backup in a repository; 0 without one.",
    "backup_running": "Whether a database backup to the repository is running.",
    "backup_failed": "Whether the primary's last attempt to use the repository failed.",
    "backup_history_lost": "Whether the repository has lost its earlier backups.",
    "backup_full_bytes": "Size of the largest full backup in the repository.",
    "backup_free_bytes": "Free space in this host's repository.",
    "wal_archived_timestamp_seconds": "The repository has all changes up to this time.",
    "wal_archive_gap": "Whether the repository lacks WAL since its last backup.",
    "wal_queued_bytes": "WAL on the primary that waits to be archived.",
    "wal_dropped_bytes": "Unarchived WAL that the primary has dropped since its queue was last empty.",
    "restore_drill_success_timestamp_seconds": "End of this host's last verified restore; 0 without one.",
    "restore_drill_failure_timestamp_seconds": "End of this host's last failed drill; 0 without one.",
    "queue_time_limit_seconds": "The task time limit of a queue of the application.",
    "queue_oldest_message_age_seconds": "Lower bound of the age of the oldest waiting message.",
    "queue_replicas": "Replicas of a quorum queue.",
    "queue_replicas_online": "Replicas of a quorum queue that this broker sees online.",
    "object_store_quorum": "Whether this member of the object store can serve.",
    "object_store_connected": "Whether it is connected to another member.",
    "object_store_full": "Whether it refuses uploads for lack of disk space.",
    "object_store_alone": "1 if an operator has let this member serve without a quorum.",
    "object_store_failing_workers": "Garage's background workers that keep failing while all members are up.",
    "object_store_missing_blocks": "Blocks that it needs, and cannot get from any other member.",
    "cache_primary": "Whether this host's Valkey is a primary.",
    "cache_in_sync": "Whether it is a primary, or has the primary's data.",
    "cache_memory_bytes": "Memory that Valkey uses.",
    "cache_memory_limit_bytes": "Valkey's `maxmemory`.",
    "filer_serving": "Whether this filer of a pair is the primary, and serves the volume.",
    "filer_in_sync": "Whether it is connected to its peer, and both copies are current.",
    "volume_writable": "Whether the application's user can write to an active volume from this host.",
    "volume_write_seconds": "Duration of that write.",
    "volume_used_bytes": "Used space of an active volume.",
    "volume_quota_bytes": "Its quota.",
    "volume_inodes_used_ratio": "The share of its inodes that are in use.",
    "volume_backup_last_timestamp_seconds": "Start of a volume's last backup in a repository; 0 without one.",
    "volume_backup_running": "Whether a backup of the volume to the repository is running.",
    "volume_backup_failed": "Whether the last such backup failed.",
    "volume_files_lost": "Whether the volume has lost most of its files since an earlier backup.",
    "volume_drill_success_timestamp_seconds": "End of the volume's last verified restore; 0 without one.",
    "volume_drill_failed": "Whether the volume's last restore drill failed.",
}


class Sample(NamedTuple):
    name: str  # a key of GAUGES
    value: float
    labels: Mapping[str, str]


def gauge(name: str, value: float, /, **labels: str) -> Sample:
    return Sample(name, value, labels)


def render(samples: Iterable[Sample]) -> str:
    """The text format. The node exporter rejects a file with a repeated header or series."""
    families: dict[str, dict[tuple[tuple[str, str], ...], str]] = {}
    for name, value, labels in samples:
        line = sample(PREFIX + name, float(value), **labels)
        families.setdefault(name, {})[tuple(sorted(labels.items()))] = line
    return "".join(
        header(PREFIX + name, "gauge", GAUGES[name]) + "".join(lines.values())
        for name, lines in families.items()
    )
