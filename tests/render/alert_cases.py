"""Changes to the metrics of a healthy cluster, and exactly the alerts that they raise."""

from __future__ import annotations

from dataclasses import dataclass

from simulated_cluster import DAY, GIGABYTE, HOSTS, Series, between, dead, now, per_second
from simulated_cluster import series as s


@dataclass(frozen=True)
class Case:
    alerts: list[str]  # that fire at any time, besides Heartbeat
    changes: list[Series]
    seconds: int  # 0: just long enough for the first alert
    step_seconds: int  # between samples and evaluations. 0: by the duration
    ends: bool  # the alerts have stopped firing by the end


def fires(alerts: str, *changes: Series, seconds: int = 0, step: int = 0, ends: bool = False) -> Case:
    return Case(alerts.split(), list(changes), seconds, step, ends)


def quiet(*changes: Series, seconds: int = 360, step: int = 0) -> Case:
    return Case([], list(changes), seconds, step, ends=False)


def servers(proxy: str, count: object, **labels: str) -> Series:
    return s("haproxy_backend_active_servers", count, proxy=proxy, **labels)


def store(name: str, value: object, host: str = "db1", **labels: str) -> Series:
    return s(f"bulkhead_object_store_{name}", value, host=host, **labels)


def filer(host: str, **values: int) -> list[Series]:
    return [s(f"bulkhead_filer_{name}", value, volume="volume2", host=host) for name, value in values.items()]


def unit(name: str, value: object, host: str) -> Series:
    return s("bulkhead_unit_active", value, unit=f"{name}.service", host=host)


def certificate(kind: str, lifetime_days: int, days_left: int) -> list[Series]:
    return [
        s("bulkhead_certificate_start_timestamp_seconds", (days_left - lifetime_days) * DAY, kind=kind),
        s("bulkhead_certificate_expiry_timestamp_seconds", days_left * DAY, kind=kind),
    ]


def acme(days_left: int, failing_since: int = 0) -> list[Series]:
    times = {"start": (days_left - 90) * DAY, "expiry": days_left * DAY, "failure": failing_since}
    return [s(f"bulkhead_acme_{kind}_timestamp_seconds", at, **ACME) for kind, at in times.items()]


def free_space(value: object) -> list[Series]:
    return [s(f"node_filesystem_{name}_bytes", value) for name in ("free", "avail")]


def lock(value: object, operation: str = "deploy", step: object = now) -> list[Series]:
    return [
        s("bulkhead_operation_running", value, operation=operation, host="db1"),
        s("bulkhead_operation_step_timestamp_seconds", step, operation=operation, host="db1"),
    ]


def booted(**times: tuple[int, int]) -> list[Series]:
    """When each host went down, and when it booted."""
    return [
        s(f"bulkhead_{name}_timestamp_seconds", at, host=host)
        for host in HOSTS
        for name, at in zip(("down", "boot"), times.get(host, (-100, -20)), strict=True)
    ]


def tasks(failed: object, succeeded: object) -> list[Series]:
    counts = {"failed": failed, "succeeded": succeeded}
    return [
        s("bulkhead_tasks_total", n, task="mail", outcome=name, host="app1") for name, n in counts.items()
    ]


def waiting(seconds: int) -> Series:
    return s("bulkhead_queue_oldest_message_age_seconds", seconds, queue="default", host="db1")


def undelivered(count: object) -> Series:
    return s("alertmanager_notifications_failed_total", count, integration="webhook", host="app1")


FAILED, NO_PRIMARY = "bulkhead_requests_failed_total", s("patroni_primary", 0)
ACME = {"name": "shop.example", "host": "lb1"}
BACKUP = {"repository": "backup1", "host": "db1"}
VOLUME = {"volume": "volume1", "host": "app1"}
STORE = {"repository": "backup1", **VOLUME}
LONG = {"seconds": 17 * DAY, "step": DAY}

CASES = {
    "healthy cluster": quiet(**LONG),
    "no optional tier": quiet(
        *(s("", None, proxy=proxy) for proxy in ("rabbitmq", "valkey")),
        *(s("", None, job=job) for job in ("rabbitmq", "rabbitmq_queues")),
        *(s("", None, queue="default"), s("bulkhead_cache_primary", None), s("bulkhead_lease_held", None)),
        seconds=1200,
    ),
    # Hosts
    "dead application server": fires(
        "HostDown HostRecentlyDown",
        *dead("app2"),
        s("haproxy_server_status", 1, proxy="pool_web", server="app2", state="DOWN"),
    ),
    "dead standby": fires("HostDown HostRecentlyDown", *dead("db3"), servers("rabbitmq", 2), seconds=1200),
    "one lost scrape": quiet(s("up", between(60, 75, 0, 1), host="app1"), step=15, seconds=180),
    "dead node exporter": fires(
        "MetricsMissing",
        s("up", 0, job="node", host="db1"),
        s("bulkhead_metrics_timestamp_seconds", None, host="db1"),
    ),
    "errors of a failover": fires(
        "HostDown HostRecentlyDown",
        *(s("up", between(150, 900, 0, 1), host="app2"), s(FAILED, lambda t: 5 * min(max(t - 150, 0), 30))),
        seconds=540,
        step=15,
    ),
    "errors of a failover while this monitor was down": quiet(
        s("up", between(750, 900, None, 1)),
        s(FAILED, between(750, 900, None, lambda t: 150 * (t > 750))),
        seconds=1260,
        step=15,
    ),
    "errors that continue after this monitor returns": fires(
        "PoolErrors",
        s("up", between(750, 900, None, 1)),
        s(FAILED, between(750, 900, None, lambda t: 5 * max(t - 750, 0))),
        seconds=930,
        step=15,
    ),
    "errors that outlast a failover": fires(
        "PoolErrors HostDown HostRecentlyDown",
        *(s("up", between(150, 900, 0, 1), host="app2"), s(FAILED, lambda t: 5 * max(t - 150, 0))),
        seconds=300,
        step=15,
    ),
    "errors that a dead host does not resolve": fires(
        "PoolErrors HostDown HostRecentlyDown",
        *(s("up", between(150, 900, 0, 1), host="app2"), s(FAILED, per_second(5))),
        seconds=210,
        step=15,
    ),
    "host that patch reboots": fires(
        "HostUnderMaintenance", s("bulkhead_operation_target", 1, target="app2", host="db1")
    ),
    "all hosts were down": fires("ClusterWasDown", *booted(), seconds=120),
    "rolling reboot": quiet(*booted(db1=(-300, -200))),
    "front page lost": fires(
        "FrontPageMissing", s("bulkhead_front_page_found", between(0, 60, 1, 0), host="app1"), seconds=240
    ),
    "never a front page": quiet(s("bulkhead_front_page_found", 0, host="app1")),
    "front page removed on purpose": quiet(
        s("bulkhead_front_page_found", lambda t: 1 if t < 60 else None if t < 180 else 0, host="app1"),
        s("bulkhead_front_page_waived", between(60, 180, 1, None), host="app1"),
    ),
    "task that starts to fail": fires(
        "TaskFailing", *tasks(lambda t: max(t - 120, 0), lambda t: min(t, 120)), seconds=360
    ),
    "rare task that fails": fires("TaskFailing", *tasks(lambda t: t // 600, 0), seconds=3600, step=300),
    "task that sometimes fails": quiet(*tasks(per_second(0.1), per_second(1))),
    "near the reserve": fires(
        "DiskBudgetLow",
        s("bulkhead_disk_room_bytes", GIGABYTE, host="db1"),
        s("bulkhead_disk_size_bytes", 20 * GIGABYTE, host="db1"),
    ),
    "stopped unit": fires("ServiceStopped", unit("etcd", 0, "db2"), s("up", 0, job="etcd", host="db2")),
    "failed unit": fires("UnitFailed", s("bulkhead_unit_failed", 1, unit="cron.service", host="db1")),
    "failed required unit": fires(
        "ServiceStopped",
        *(unit("etcd", 0, "db2"), s("bulkhead_unit_failed", 1, unit="etcd.service", host="db2")),
        seconds=360,
    ),
    "full disk": fires("DiskSpaceLow", *free_space(14 * GIGABYTE)),
    "filling disk": fires("DiskFillingUp", *free_space(lambda t: (35 - t / 300) * GIGABYTE), seconds=1500),
    "slowly filling disk": quiet(*free_space(lambda t: (35 - t / 3600) * GIGABYTE), seconds=1500),
    "few inodes": fires("DiskInodesLow", s("node_filesystem_files_free", GIGABYTE)),
    "file system without inodes": quiet(s("node_filesystem_files_free", 0), s("node_filesystem_files", 0)),
    "unpatched host": fires("PatchDue", s("bulkhead_patch_pending", 1, name="haproxy", host="lb1"), **LONG),
    "automatic update": quiet(s("bulkhead_patch_pending", between(0, 2 * DAY, 1, None), name="curl"), **LONG),
    "old certificate": fires("CertificateExpiring", *certificate("host", 820, 29)),
    "short-lived certificate": quiet(*certificate("host", 30, 14)),
    "expired certificate": fires("CertificateExpired", *certificate("host", 820, -1), seconds=360),
    "old CA": fires("CAExpiring", *certificate("ca", 3650, 89)),
    "expired CA": fires("CAExpired", *certificate("ca", 3650, -1), seconds=360),
    # Load balancers
    "site down": fires("EndpointFailing", s("bulkhead_endpoint_up", 0)),
    "one monitor cannot reach the site": quiet(s("bulkhead_endpoint_up", 0, host="app1")),
    "one own address down": fires(
        "HostEndpointFailing",
        *(
            s("bulkhead_host_endpoint_up", int(name == "lb1"), name=name, host="app1")
            for name in ("lb1", "lb2")
        ),
    ),
    "dead host in DNS": fires("DeadHostInDNS", s("bulkhead_dead_host_in_dns", 1, name="lb2", host="app1")),
    "expired DNS token": fires("DNSFailoverFailing", s("bulkhead_dns_failover_failing", 1, host="lb1")),
    "missed deploy": fires("DeployMissed", s("bulkhead_deploy_missed", 1, host="app1")),
    "forgotten drain of a load balancer": fires(
        "LoadBalancerDrained", s("bulkhead_load_balancer_drained", 1, host="lb1")
    ),
    "VIP nowhere": fires("VIPUnassigned", s("bulkhead_vip_assigned", 0)),
    "VIP on a host without metrics": fires("HostDown HostRecentlyDown", *dead("lb1")),
    "VIP lost with its owner": fires(
        "VIPUnassigned HostDown HostRecentlyDown",
        *dead("lb1"),
        s("bulkhead_virtual_address_owners", 0, host="lb2"),
    ),
    "VIP twice": fires("VIPSplitBrain", s("bulkhead_vip_assigned", 1)),
    "VIP seen twice during a move": quiet(
        s("bulkhead_vip_assigned", between(0, 60, 1, 0), host="lb1"),
        s("bulkhead_vip_assigned", between(0, 30, 0, 1), host="lb2"),
        step=15,
        seconds=180,
    ),
    "VIP misrouted": fires("VIPMisrouted", s("bulkhead_cloud_address_misplaced", 1, name="a", host="lb1")),
    "VIP failed over": fires(
        "VIPFailedOver", s("bulkhead_vip_assigned", 1), s("bulkhead_vip_assigned", 0, host="lb1")
    ),
    "VIP blocked": fires("VIPBlocked", s("bulkhead_vip_blocked", 1, name="public1", host="lb2")),
    "frozen HAProxy": fires("HAProxyUnresponsive", s("up", 0, job="haproxy", host="lb2")),
    "old public certificate": fires(
        "PublicCertificateExpiring", s("bulkhead_load_balancer_certificate_days", 13, file="/a.pem")
    ),
    "no ACME certificate": fires("AcmeCertificateMissing", *acme(0, failing_since=1)),
    "ACME renewal due": quiet(*acme(29), seconds=1800),
    "ACME renewal overdue": fires("AcmeRenewalFailing", *acme(22)),
    "ACME fails for hours": quiet(*acme(60, failing_since=1), seconds=DAY - 3600),
    "ACME fails for a day": fires("AcmeRenewalFailing", *acme(60, 1), seconds=DAY + 7200),
    "expired ACME certificate": fires(
        "AcmeCertificateExpired", s("bulkhead_acme_expiry_timestamp_seconds", 1, **ACME), seconds=120
    ),
    # Application
    "failing requests": fires("PoolErrors", s(FAILED, per_second(0.5)), seconds=120),
    "1 % failing requests": quiet(s(FAILED, per_second(0.1))),
    "few requests, all failing": quiet(
        s(FAILED, per_second(0.01)), s("bulkhead_requests_total", per_second(0.01))
    ),
    "idle site": quiet(
        s("bulkhead_requests_total", 7), s("bulkhead_request_queue_seconds_total", 7), s(FAILED, 7)
    ),
    "counters reset by a restart": quiet(
        s(FAILED, between(0, 120, 5000, 0)), s("bulkhead_requests_total", between(0, 120, 9000, 0))
    ),
    "failing path": fires("PathFailing", s("bulkhead_failing_paths", 1, pool="web")),
    "empty pool": fires("PoolDown", servers("pool_web", 0)),
    "pool below its minimum": fires(
        "PoolDegraded", servers("pool_web", 1), s("bulkhead_pool_min_healthy", 2)
    ),
    "busy pool": fires(
        "PoolSaturated", s("bulkhead_request_queue_seconds_total", per_second(6)), seconds=360
    ),
    "server down": fires("ServerDown", s("haproxy_server_status", 1, state="DOWN"), servers("pool_web", 1)),
    "forgotten drain": fires("ServerDrained", s("haproxy_server_status", 1, state="DRAIN")),
    "lost release": fires(
        "ReleaseMissing PoolDown",
        s("bulkhead_release_info", between(0, 60, 1, None)),
        s("bulkhead_release_info", between(0, 60, None, 1), release="", host="app1"),
        servers("pool_web", between(0, 60, 2, 0)),
        seconds=360,
    ),
    "new monitor during an outage": fires(
        "PoolDown EndpointFailing",
        *(s("bulkhead_release_info", None), servers("pool_web", 0), s("bulkhead_endpoint_up", 0)),
    ),
    "first deploy": quiet(
        s("bulkhead_release_info", between(0, 300, None, 1)),
        s("bulkhead_release_info", between(0, 300, 1, None), release="", host="app1"),
        *(servers("pool_web", between(0, 360, 0, 2)), s("bulkhead_endpoint_up", between(0, 360, 0, 1))),
        s("haproxy_server_status", between(0, 360, 1, 0), proxy="pool_web", server="app1", state="DOWN"),
        s("rabbitmq_detailed_queue_consumers", between(0, 360, 0, 1), queue="default"),
        s(FAILED, lambda t: min(t, 360)),
        seconds=780,
        step=60,
    ),
    "second application without a release": quiet(
        s("bulkhead_release_info", 1, release="", host="app1", application="blog"),
        s("bulkhead_collector_up", 1, collector="release", host="app1", application="blog"),
        s("bulkhead_endpoint_up", 0, name="public1", host="app1", application="blog"),
        *(servers("pool_blog.web", 0), s("bulkhead_requests_total", 0, pool="blog.web")),
        s("bulkhead_cache_primary", 1, host="cache2", application="blog"),  # no split-brain
    ),
    "two releases": fires("ReleaseMismatch", s("bulkhead_release_info", 1, release="b", host="app2")),
    **{
        f"{service} login": fires(
            f"{service.title()}LoginRefused", s("bulkhead_login_refused", 1, service=service, host="app1")
        )
        for service in ("database", "broker", "cache", "uploads")
    },
    # Databases
    "no primary": fires("PostgresNoPrimary", NO_PRIMARY, servers("postgres_primary", 0)),
    "primary without metrics": fires(
        "PatroniUnresponsive", s("patroni_primary", None, host="db1"), s("up", 0, job="patroni", host="db1")
    ),
    "failover in 45 s": quiet(
        s("patroni_primary", between(0, 30, 1, 0), host="db1"),
        s("patroni_primary", between(0, 75, 0, 1), host="db2"),
        s("patroni_postgres_streaming", between(0, 120, 0, 1), host="db1"),
        s("patroni_quorum_standby", between(30, 120, 0, 1)),
        servers("postgres_primary", between(30, 75, 0, 1)),
        step=15,
        seconds=240,
    ),
    "two primaries in the scrapes of a switchover": quiet(
        s("patroni_primary", between(0, 45, 1, 0), host="db1"),
        s("patroni_primary", between(0, 30, 0, 1), host="db2"),
        s("patroni_postgres_streaming", between(0, 60, 0, 1), host="db1"),
        step=15,
        seconds=180,
    ),
    "two primaries": fires("PostgresSplitBrain", s("patroni_primary", 1, host="db2")),
    "writes misrouted": fires("PostgresPrimaryMisrouted", servers("postgres_primary", 0, host="lb2")),
    "primary's disk full": fires("PostgresDiskFull", s("bulkhead_database_free_bytes", 10**6, host="db1")),
    "no PgBouncer on the primary": fires("PgBouncerDown ServiceStopped", unit("pgbouncer", 0, "db1")),
    "no PgBouncer on a standby": fires("ServiceStopped", unit("pgbouncer", 0, "db2")),
    "no synchronous standby": fires("PostgresNoSyncStandby", s("patroni_quorum_standby", 0)),
    "one database host": quiet(s("", None, host="db2"), s("", None, host="db3"), servers("rabbitmq", 1)),
    "standby does not stream": fires("ReplicationStopped", s("patroni_postgres_streaming", 0, host="db2")),
    "standby behind": fires("ReplicationLag", s("patroni_xlog_replayed_location", GIGABYTE / 2, host="db2")),
    "Patroni without etcd": fires(
        "PatroniDisconnected", s("patroni_dcs_last_seen", 0, host="db2"), seconds=120
    ),
    "Patroni paused": fires("PatroniPaused", s("patroni_is_paused", 1, host="db1")),
    "etcd member cut off": fires("EtcdMemberUnhealthy", s("etcd_server_has_leader", 0, host="db2")),
    "etcd without a leader": fires("EtcdNoQuorum", s("etcd_server_has_leader", 0)),
    # Backups
    "backups off": fires(
        "BackupsDisabled", s("bulkhead_backup_enabled", 0), s("", None, repository="backup1")
    ),
    "failing backups": fires("BackupFailing", s("bulkhead_backup_failed", 1, **BACKUP)),
    "old backup": fires("BackupOverdue", s("bulkhead_backup_last_timestamp_seconds", -2 * DAY)),
    "long backup": quiet(
        *(s("bulkhead_backup_last_timestamp_seconds", -2 * DAY), s("bulkhead_backup_running", 1, **BACKUP)),
        seconds=1200,
    ),
    "backup timer never ran": fires("BackupsStopped", s("", None, repository="backup1")),
    "small repository": fires(
        "BackupRepositoryFull", s("bulkhead_backup_free_bytes", 5, repository="backup1")
    ),
    "emptied repository": fires("BackupHistoryLost", s("bulkhead_backup_history_lost", 1, **BACKUP)),
    "WAL dropped": fires(
        "WALArchiveGap",
        *(s("bulkhead_wal_archive_gap", 1, **BACKUP), s("bulkhead_wal_archived_timestamp_seconds", -DAY)),
    ),
    "WAL dropped for space": fires("WALDropped", s("bulkhead_wal_dropped_bytes", 2**26, host="db1")),
    "WAL waits": fires("WALArchiveLag", s("bulkhead_wal_archived_timestamp_seconds", -601)),
    "failed drill": fires(
        "RestoreDrillFailed", s("bulkhead_restore_drill_failure_timestamp_seconds", 5, host="db2")
    ),
    "later drill on another host": quiet(
        s("bulkhead_restore_drill_failure_timestamp_seconds", 5, host="db2"),
        s("bulkhead_restore_drill_success_timestamp_seconds", 6, host="db3"),
    ),
    "old drill": fires(
        "RestoreDrillOverdue", s("bulkhead_restore_drill_success_timestamp_seconds", 1), **LONG
    ),
    "failing volume backups": fires("VolumeBackupFailing", s("bulkhead_volume_backup_failed", 1, **STORE)),
    "old volume backup": fires(
        "VolumeBackupOverdue", s("bulkhead_volume_backup_last_timestamp_seconds", -2 * DAY, **STORE)
    ),
    "lost files": fires("VolumeFilesLost", s("bulkhead_volume_files_lost", 1, **STORE)),
    "failed volume drill": fires("VolumeDrillFailed", s("bulkhead_volume_drill_failed", 1, **VOLUME)),
    "old volume drill": fires(
        "VolumeDrillOverdue", s("bulkhead_volume_drill_success_timestamp_seconds", 1, **VOLUME), **LONG
    ),
    # Brokers
    "one of three brokers": fires("BrokerNoQuorum", servers("rabbitmq", 1)),
    "frozen broker": fires(
        "BrokerUnresponsive",
        *(s("haproxy_server_status", 0, proxy="rabbitmq"), s("bulkhead_queue_replicas_online", 2)),
        seconds=360,
    ),
    "memory alarm": fires("BrokerMemoryAlarm", s("rabbitmq_alarms_memory_used_watermark", 1, host="db1")),
    "disk alarm": fires("BrokerDiskAlarm", s("rabbitmq_alarms_free_disk_space_watermark", 1, host="db1")),
    "one of three replicas": fires("QueueNoQuorum", s("bulkhead_queue_replicas_online", 1)),
    "one broker's outdated view": quiet(s("bulkhead_queue_replicas_online", 1, host="db1")),
    "replica offline": fires("QueueReplicaDown", s("bulkhead_queue_replicas_online", 2)),
    "two replicas": fires(
        "QueueReplicaMissing", s("bulkhead_queue_replicas", 2), s("bulkhead_queue_replicas_online", 2)
    ),
    "dead letters": fires(
        "DeadLetters",
        s("rabbitmq_detailed_queue_messages_ready", 3, queue="dead_letters"),
        s("rabbitmq_detailed_queue_consumers", 0, queue="dead_letters"),
        seconds=1200,
    ),
    # Workers
    "no consumer": fires(
        "QueueNoConsumer", s("rabbitmq_detailed_queue_consumers", 0), waiting(900), seconds=360
    ),
    "undeclared queue": fires("QueueMissing", s("rabbitmq_detailed_queue_consumers", None)),
    "queue leader without metrics": fires(
        "ExporterDown",
        s("rabbitmq_detailed_queue_consumers", None),
        s("up", 0, job="rabbitmq_queues", host="db1"),
    ),
    "idle workers": fires("QueueStalled", waiting(31)),
    "busy workers": quiet(waiting(300), s("rabbitmq_detailed_queue_messages_unacked", 2)),
    "backlog": fires("QueueBacklog", waiting(371), s("rabbitmq_detailed_queue_messages_unacked", 2)),
    "unlisted queue": fires(
        "QueueUnlisted",
        s("rabbitmq_detailed_queue_messages_ready", 3, queue="celery"),
        s("rabbitmq_detailed_queue_consumers", 0, queue="celery"),
    ),
    "worker down": fires("WorkerDown", s("bulkhead_service_up", 0, kind="queues", name="a", host="app1")),
    "worker without a broker": fires(
        "WorkerDisconnected", s("bulkhead_worker_connected", 0, queue="a", host="app1")
    ),
    "forgotten worker drain": fires("WorkerDrained", s("bulkhead_worker_drained", 1, host="app1")),
    "no scheduler": fires("SchedulerInactive", s("bulkhead_lease_held", 0)),
    "scheduler failover": quiet(s("bulkhead_lease_held", between(60, 180, 0, 1), host="app1")),
    "scheduler down": fires("SchedulerDown", s("bulkhead_service_up", 0, kind="beat", host="app2")),
    "single process nowhere": fires("ProcessInactive", s("bulkhead_lease_held", 0, kind="singles", name="a")),
    "process down": fires(
        "ProcessDown", s("bulkhead_service_up", 0, kind="processes", name="a", host="app1")
    ),
    "timer stopped": fires("TimerStopped", s("bulkhead_timer_enabled", 0, timer="a", host="app1")),
    "timer interrupted": fires(
        "TimerInterrupted", s("bulkhead_timer_interrupted", 1, timer="a", host="app1")
    ),
    # Caches
    "no cache": fires("CacheNoPrimary", servers("valkey", 0), s("bulkhead_cache_primary", 0)),
    "two caches": fires("CacheSplitBrain", s("bulkhead_cache_primary", 1, host="db2")),
    "cache misrouted": fires("CacheMisrouted", servers("valkey", 0, host="lb2")),
    "additional cache misrouted": fires(
        "CacheMisrouted", servers("valkey-blog", 1, host="lb1"), servers("valkey-blog", 0, host="lb2")
    ),
    "no object store": fires("UploadsUnavailable", servers("uploads", 0, host="lb1")),
    "full object store": fires("UploadsFull", store("full", 1)),
    "frozen object store": fires(
        "ObjectStoreUnresponsive", s("bulkhead_collector_up", 0, collector="object_store", host="db2")
    ),
    "partitioned object store": fires(
        "ObjectStoreDisconnected", store("connected", 0, member="db2"), store("quorum", 0, "db2")
    ),
    "stopped member of the object store": quiet(store("connected", 0, member="db2"), store("quorum", 1)),
    "lowered quorum": fires("ObjectStoreAlone", store("alone", 1)),
    "failing worker of the object store": fires("ObjectStoreWorkerFailing", store("failing_workers", 1)),
    "lost blocks": fires("ObjectStoreBlocksMissing", store("missing_blocks", 3)),
    "object store misrouted": fires(
        "ObjectStoreMisrouted",
        servers("uploads", 1, host="lb1"),
        store("quorum", 1),
        store("quorum", 1, "db2"),
    ),
    "frozen cache": fires("CacheUnresponsive", s("bulkhead_collector_up", 0, collector="cache", host="db2")),
    "empty replica": fires("CacheReplicaUnsynced", s("bulkhead_cache_in_sync", 0, host="db2")),
    # Volumes
    "dead filer": fires("VolumeWriteFailed", s("bulkhead_volume_writable", 0, **VOLUME)),
    "dead primary of a pair": fires("FilerNoPrimary", *filer("nfs2", serving=0, in_sync=0)),
    "dead standby of a pair": fires("FilerNotReplicated", *filer("nfs1", serving=1, in_sync=0)),
    "healthy pair": quiet(*filer("nfs1", serving=1, in_sync=1), *filer("nfs2", serving=0, in_sync=1)),
    "slow filer": fires("VolumeWriteSlow", s("bulkhead_volume_write_seconds", 0.3, **VOLUME)),
    "quota reached": fires(
        "VolumeFull",
        s("bulkhead_volume_used_bytes", 5, **VOLUME),
        s("bulkhead_volume_quota_bytes", 5, **VOLUME),
    ),
    "volume's inodes": fires("VolumeInodesLow", s("bulkhead_volume_inodes_used_ratio", 0.91, **VOLUME)),
    # Operations and monitoring
    "running deploy": fires("OperationRunning", *lock(1), seconds=360),
    "grace after an operation between two samples": fires(
        "OperationRunning",
        s("bulkhead_operation_end_timestamp_seconds", 0, operation="db.switchover"),
        step=15,
        seconds=105,
    ),
    "end of the grace": fires(
        "OperationRunning",
        s("bulkhead_operation_end_timestamp_seconds", 0, operation="db.switchover"),
        step=15,
        seconds=120,
        ends=True,
    ),
    "dead controller": fires(
        "OperationRunning", *lock(between(0, 60, 1, None)), step=15, seconds=120, ends=True
    ),
    "unanswered prompt": fires("OperationRunning", *lock(1, step=-7100), seconds=180, ends=True),
    "lock in an outdated file": fires(
        "MetricsMissing", *lock(1), s("bulkhead_metrics_timestamp_seconds", -60, host="db1")
    ),
    "running backup": quiet(*lock(1, "db.backup")),
    "interrupted deploy": fires(
        "OperationInterrupted", s("bulkhead_operation_interrupted", 1, operation="a")
    ),
    "no text file": fires("MetricsMissing", s("bulkhead_metrics_timestamp_seconds", None, host="app1")),
    "failing collector": fires("CollectorFailing", s("bulkhead_collector_up", 0, collector="a", host="db1")),
    "no meter": fires(
        "TrafficMetricsMissing", s("bulkhead_traffic_meter_timestamp_seconds", None, host="lb1")
    ),
    "receiver refuses": fires("NotificationsFailing", undelivered(lambda t: t // 60), seconds=360),
    "receiver times out": fires(
        "NotificationsFailing", undelivered(lambda t: t // 120), seconds=480, step=60
    ),
    "receiver recovers": fires(
        "NotificationsFailing", undelivered(lambda t: min(t // 60, 6)), seconds=600, step=60, ends=True
    ),
    "one heartbeat times out": quiet(undelivered(lambda t: t >= 60), seconds=480, step=60),
    "frozen Alertmanager": fires("MonitorUnresponsive", s("up", 0, job="alertmanager", host="app1")),
    "Alertmanager refuses alerts": fires(
        "AlertsLost", s("prometheus_notifications_errors_total", per_second(0.1), host="app1"), seconds=360
    ),
    "Alertmanagers apart": fires(
        "MonitorsPartitioned",
        *(s("up", 1, job="alertmanager", host=host) for host in ("app1", "app2")),
        s("alertmanager_cluster_members", 1, host="app1"),
    ),
    "broken rule": fires(
        "RuleFailing",
        s("prometheus_rule_evaluation_failures_total", per_second(0.1), host="app1"),
        step=60,
        seconds=720,
    ),
}
