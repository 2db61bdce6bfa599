"""The metrics of a healthy cluster, and changes to them, as input for `promtool test rules`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

# A constant, or a function of the seconds since the start. None: the series is absent.
Value = float | Callable[[int], float | None] | None

DAY = 86400
GIGABYTE = 10**9
BALANCERS, SERVERS, DATABASES = ("lb1", "lb2"), ("app1", "app2"), ("db1", "db2", "db3")
HOSTS = (*BALANCERS, *SERVERS, *DATABASES)


@dataclass(frozen=True)
class Series:
    name: str
    value: Value
    labels: Mapping[str, str]

    def matches(self, other: Series) -> bool:
        return other.name in ("", self.name) and other.labels.items() <= self.labels.items()


def series(name: str, value: Value, /, **labels: str) -> Series:
    """As a change, it sets all series with this name and these labels, or adds one. "" is any name."""
    return Series(name, value, labels)


def now(seconds: int) -> float:
    return seconds


def per_second(rate: float) -> Value:
    return lambda seconds: rate * seconds


def between(start: int, end: int, value: Value, otherwise: Value) -> Value:
    return lambda seconds: _at(value if start <= seconds < end else otherwise, seconds)


def dead(host: str) -> list[Series]:
    return [series("", None, host=host), series("up", 0, host=host)]


def healthy() -> Iterator[Series]:
    """db1 is the primary of PostgreSQL and of the cache. Application servers are also workers."""
    for host in HOSTS:
        yield series("up", 1, host=host, job="node")
        yield series("bulkhead_metrics_timestamp_seconds", now, host=host)
    for host in BALANCERS:
        yield from _on(host, _load_balancer(host))
    for host in SERVERS:
        yield from _on(host, _server(host))
    for host in DATABASES:
        yield from _on(host, _database(host))
    yield from _on("db1", _primary())


def _on(host: str, metrics: Iterator[Series]) -> Iterator[Series]:
    return (
        series(metric.name, metric.value, host=host, instance=host, **metric.labels) for metric in metrics
    )


def _load_balancer(host: str) -> Iterator[Series]:
    yield series("up", 1, job="haproxy")
    yield series("bulkhead_unit_active", 1, unit="haproxy.service")
    yield series("bulkhead_vip_assigned", host == "lb1", name="public1")
    yield series("bulkhead_vip_preferred", host == "lb1", name="public1")
    yield series("bulkhead_virtual_address_owners", 1, name="public1")
    for proxy, servers in (("pool_web", 2), ("postgres_primary", 1), ("rabbitmq", 3), ("valkey", 1)):
        yield series("haproxy_backend_active_servers", servers, proxy=proxy)
    for state in ("UP", "DOWN", "DRAIN"):
        yield series("haproxy_server_status", state == "UP", proxy="pool_web", server="app1", state=state)
    yield series("haproxy_server_status", 1, proxy="rabbitmq", server="db2", state="UP")
    yield series("bulkhead_pool_min_healthy", 1, pool="web")
    yield series("bulkhead_requests_total", per_second(10), pool="web")
    yield series("bulkhead_requests_failed_total", 0, pool="web")
    yield series("bulkhead_request_queue_seconds_total", 0, pool="web")
    yield series("bulkhead_traffic_meter_timestamp_seconds", now)


def _server(host: str) -> Iterator[Series]:
    yield series("bulkhead_endpoint_up", 1, name="public1")
    yield series("bulkhead_release_info", 1, release="a")
    yield series("bulkhead_collector_up", 1, collector="release")
    yield series("bulkhead_lease_held", host == "app1", kind="beat", name="beat")


def _database(host: str) -> Iterator[Series]:
    is_primary = host == "db1"
    for job in ("patroni", "etcd", "rabbitmq", "rabbitmq_queues"):
        yield series("up", 1, job=job)
    for unit in ("patroni", "etcd", "rabbitmq-server", "pgbouncer"):
        yield series("bulkhead_unit_active", 1, unit=f"{unit}.service")
    yield series("patroni_primary", is_primary)
    yield series("patroni_dcs_last_seen", now)
    yield series("patroni_postgres_streaming", not is_primary)
    yield series("patroni_quorum_standby", not is_primary)
    yield series("patroni_xlog_location", GIGABYTE * is_primary)
    yield series("patroni_xlog_replayed_location", GIGABYTE * (not is_primary))
    yield series("etcd_server_has_leader", 1)
    yield series("bulkhead_backup_enabled", 1)
    yield series("bulkhead_restore_drill_success_timestamp_seconds", 0)
    yield series("bulkhead_queue_time_limit_seconds", 70, queue="default")
    yield series("bulkhead_queue_replicas", 3, queue="default")
    yield series("bulkhead_queue_replicas_online", 3, queue="default")
    yield series("bulkhead_cache_primary", is_primary)


def _primary() -> Iterator[Series]:
    yield series("bulkhead_backup_last_timestamp_seconds", now, repository="backup1")
    yield series("bulkhead_backup_full_bytes", GIGABYTE, repository="backup1")
    yield series("bulkhead_wal_archived_timestamp_seconds", now, repository="backup1")
    yield series("rabbitmq_detailed_queue_consumers", 2, queue="default")
    yield series("rabbitmq_detailed_queue_messages_unacked", 0, queue="default")
    for name, value in (("size_bytes", 100), ("free_bytes", 60), ("avail_bytes", 55), ("files", 100)):
        yield series(f"node_filesystem_{name}", value * GIGABYTE, mountpoint="/")
    yield series("node_filesystem_files_free", 90 * GIGABYTE, mountpoint="/")
    for kind, days in (("host", 820), ("ca", 3650)):
        yield series("bulkhead_certificate_start_timestamp_seconds", 0, kind=kind)
        yield series("bulkhead_certificate_expiry_timestamp_seconds", days * DAY, kind=kind)


def changed(changes: list[Series]) -> list[Series]:
    metrics = list(healthy())
    for change in changes:
        if any(metric.matches(change) for metric in metrics):
            metrics = [Series(m.name, change.value, m.labels) if m.matches(change) else m for m in metrics]
        else:
            assert change.value is not None, f"there is no {change} to remove"
            metrics.append(change)
    return metrics


def input_series(metrics: list[Series], times: range, environment: str) -> list[dict[str, str]]:
    def text(value: float | None) -> str:
        return "stale" if value is None else str(float(value))

    return [
        {
            "series": selector(metric.name, environment=environment, **metric.labels),
            "values": " ".join(text(_at(metric.value, seconds)) for seconds in times),
        }
        for metric in metrics
        if metric.value is not None
    ]


def selector(name: str, /, **labels: str) -> str:
    return name + "{" + ",".join(f'{label}="{value}"' for label, value in labels.items()) + "}"


def _at(value: Value, seconds: int) -> float | None:
    return value(seconds) if callable(value) else value
