"""Compares the application's limits with the hosts' capacity: database connections and memory."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from bulkhead.config.applications import has_cache
from bulkhead.config.capacity import sizes
from bulkhead.config.capacity.balancing import haproxy_internal_connections
from bulkhead.config.capacity.memory import APPLICATION, SYSTEM_MEGABYTES, consumers
from bulkhead.config.capacity.sizes import QUEUE_PARENT_MEGABYTES, HostCapacity, once, peak, twice
from bulkhead.config.description.application import Application
from bulkhead.config.environment import PERCENT, Environment
from bulkhead.config.problem import Problem, listed
from bulkhead.config.schema import plain
from bulkhead.config.shape import (
    QUEUE_CHILD_MEGABYTES,
    database_connections,
    pooled_connections,
    queue_child_megabytes,
)
from bulkhead.preflight.cluster import Cluster

# With these variables an operator can give a tier more than its share.
OWN_LIMITS = {
    "brokers": "rabbitmq_memory_watermark_megabytes",
    "caches": "valkey_data_megabytes",
    "monitors": "monitor_memory_megabytes",
}


def check(cluster: Cluster) -> list[Problem]:
    if cluster.application is None:
        return []
    shared = [] if cluster.whole else [*_connections(cluster), *_clients(cluster), *_memory(cluster)]
    return [*shared, *_children(cluster, cluster.application)]


def _needed(cluster: Cluster, application: Application) -> dict[str, int] | None:
    """Connections of the application's threads and processes."""
    at_once = cluster.variable("deploy_at_once", Environment.model_fields["deploy_at_once"].default)
    if not re.fullmatch(PERCENT, str(at_once)):
        return None  # the schema reports it
    return database_connections(
        application, len(cluster.group("app_servers")), len(cluster.group("workers")), at_once
    )


def _budget(cluster: Cluster, application: Application, pgbouncer: object) -> tuple[int, str, str]:
    """An application's connections to PostgreSQL, their causes, and the settings that lower them."""
    if application.pooling and isinstance(pgbouncer, int):
        budget = pooled_connections(application, len(cluster.group("workers")), pgbouncer)
        causes = f"{pgbouncer} for PgBouncer, {budget['direct']} for commands that connect directly"
        return budget["total"], causes, "pgbouncer_connections"
    demand = _needed(cluster, application)
    if demand is None or application.pooling:
        return 0, "", ""
    causes = (
        f"{demand['pools']} for the pools, {demand['switch']} for hosts that switch releases, "
        f"{demand['queues']} for workers, {demand['failover']} left open by a failed load balancer"
    )
    return demand["total"], causes, "workers, threads or concurrency in the application"


def _connections(cluster: Cluster) -> Iterator[Problem]:
    for host in cluster.hosts_with("postgres"):
        limit = cluster.setting(host, "postgres", "postgres_max_connections")
        reserved = cluster.setting(host, "postgres", "postgres_reserved_connections")
        pgbouncer = cluster.setting(host, "pgbouncer", "pgbouncer_connections")
        first, *additional = cluster.applications
        total, causes, settings = _budget(cluster, first, pgbouncer)
        if not total or not isinstance(limit, int) or not isinstance(reserved, int):
            continue
        for application in additional:
            connections = _budget(cluster, application, pgbouncer)[0]
            total, causes = total + connections, f"{causes}, {connections} for {application.name}"
        if total + reserved > limit:
            yield Problem(
                cluster.where("postgres_max_connections", limit),
                f"must be at least {total + reserved}, not {limit}: {causes}, {reserved} reserved",
                str(limit),
                f"Raise it, or lower {settings}.",
            )


def _clients(cluster: Cluster) -> Iterator[Problem]:
    """With PgBouncer, the load balancers limit the number of clients."""
    demands = (_needed(cluster, application) for application in cluster.applications if application.pooling)
    clients = sum(needed["total"] - needed["failover"] for needed in demands if needed)
    for host in cluster.hosts_with("haproxy"):
        memory = cluster.setting(host, "haproxy", "haproxy_memory_megabytes")
        if isinstance(memory, int) and clients > haproxy_internal_connections(memory):
            yield Problem(
                cluster.where(f"hosts.{host}.haproxy_memory_megabytes", memory),
                f"{host} can proxy {haproxy_internal_connections(memory)} database connections, but "
                f"the application can open {clients}",
                str(memory),
                "Add memory to the host, or lower workers, threads or concurrency in the application.",
            )


def _memory(cluster: Cluster) -> Iterator[Problem]:
    described, *additional = (
        sizes.reserved(plain(own.variable("application")), own.application.model_dump())
        for own in (cluster, *cluster.additional.values())
        if own.application
    )
    for host, variables in cluster.hosts.items():
        memory = variables.get("node_memory_megabytes")
        if not isinstance(memory, int):
            continue
        node = HostCapacity(memory, host in cluster.group("app_servers"), host in cluster.group("workers"))
        beat = cluster.setting(host, "celery", "celery_beat_memory_megabytes")
        beat = beat if isinstance(beat, int) else 0
        double = twice(described, node, beat)
        single = once(described, node)
        for own in additional:
            if megabytes := peak(own, node, beat) + _cache_megabytes(cluster, host, own):
                single[f"the application {own['name']}"] = megabytes
        others = _minimums(cluster, host)
        total = 2 * sum(double.values()) + sum(single.values()) + sum(others.values()) + SYSTEM_MEGABYTES
        if not (double or single or others) or total <= memory:
            continue
        parts = [f"{megabytes} for {cause}" for cause, megabytes in (single | others).items()]
        if double:
            causes = listed(f"the {_possessive(cause)} {megabytes}" for cause, megabytes in double.items())
            parts.insert(0, f"twice {causes} (two releases run during a deploy)")
        fixes = ["lower memory_megabytes in the application"] if double or single else []
        fixes += ["move a tier to another host"] if others else []
        yield Problem(
            cluster.where(f"hosts.{host}.node_memory_megabytes", memory),
            f"{host} needs {total} MB of memory and has {memory}: "
            f"{', '.join(parts)} and {SYSTEM_MEGABYTES} for the system",
            str(memory),
            f"{', '.join(fixes).capitalize()}, or add memory to the host.",
        )


def _cache_megabytes(cluster: Cluster, host: str, described: Mapping[str, Any]) -> int:
    """For an additional application's Valkey. A full sync can need twice the data."""
    limit = cluster.additional[described["name"]].variable("valkey_data_megabytes")
    return (
        2 * limit
        if host in cluster.group("caches") and has_cache(described) and isinstance(limit, int)
        else 0
    )


def _minimums(cluster: Cluster, host: str) -> dict[str, int]:
    """The minimum memory of the tiers that share a host, without the application's."""
    records = consumers(cluster.tiers_of(host))
    if len(records) < 2:
        return {}
    minimums = {}
    for group in (name for name in records if name != APPLICATION):
        limit = cluster.hosts[host].get(OWN_LIMITS.get(group, ""))
        minimums[cluster.group_name(group)] = max(
            records[group].minimum, limit if isinstance(limit, int) else 0
        )
    return minimums


def _possessive(noun: str) -> str:
    return f"{noun}'" if noun.endswith("s") else f"{noun}'s"


def _children(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for name, queue in application.queues.items():
        share = queue_child_megabytes(queue.model_dump())
        if share < QUEUE_CHILD_MEGABYTES:
            needed = QUEUE_PARENT_MEGABYTES + queue.concurrency * QUEUE_CHILD_MEGABYTES
            yield Problem(
                cluster.where(f"application.queues.{name}.memory_megabytes", queue.memory_megabytes),
                f"the queue {name} has {queue.memory_megabytes} MB for {queue.concurrency} processes: each "
                f"would have {max(share, 0)} MB and needs {QUEUE_CHILD_MEGABYTES}",
                str(queue.memory_megabytes),
                f"Raise it to {needed} or more, or lower concurrency.",
            )
