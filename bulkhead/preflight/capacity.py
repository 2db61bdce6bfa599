"""Compares the application's limits with the hosts' capacity: database connections and memory."""

import re
from collections.abc import Iterator

from bulkhead.config.application import Application
from bulkhead.config.balancing import haproxy_internal_connections
from bulkhead.config.environment import PERCENT, Environment
from bulkhead.config.memory import APPLICATION, SYSTEM_MEGABYTES, consumers
from bulkhead.config.problem import Problem, listed
from bulkhead.config.shape import (
    QUEUE_CHILD_MEGABYTES,
    database_connections,
    pooled_connections,
    queue_child_megabytes,
)
from bulkhead.config.sizes import QUEUE_PARENT_MEGABYTES, HostCapacity, once, twice
from bulkhead.preflight.cluster import Cluster

# With these variables an operator can give a tier more than its share.
OWN_LIMITS = {
    "brokers": "rabbitmq_memory_watermark_megabytes",
    "caches": "valkey_data_megabytes",
    "monitors": "monitor_memory_megabytes",
}


def check(cluster: Cluster) -> list[Problem]:
    application = cluster.application
    if application is None:
        return []
    return [
        *_connections(cluster, application),
        *_clients(cluster, application),
        *_memory(cluster, application),
        *_children(cluster, application),
    ]


def _needed(cluster: Cluster, application: Application) -> dict[str, int] | None:
    """Connections of the application's threads and processes."""
    at_once = cluster.variable("deploy_at_once", Environment.model_fields["deploy_at_once"].default)
    if not re.fullmatch(PERCENT, str(at_once)):
        return None  # the schema reports it
    return database_connections(
        application, len(cluster.group("app_servers")), len(cluster.group("workers")), at_once
    )


def _connections(cluster: Cluster, application: Application) -> Iterator[Problem]:
    demand = _needed(cluster, application)
    for host in cluster.hosts_with("postgres"):
        limit = cluster.setting(host, "postgres", "postgres_max_connections")
        reserved = cluster.setting(host, "postgres", "postgres_reserved_connections")
        pgbouncer = cluster.setting(host, "pgbouncer", "pgbouncer_connections")
        if not isinstance(limit, int) or not isinstance(reserved, int):
            continue
        if application.pooling and isinstance(pgbouncer, int):
            budget = pooled_connections(application, len(cluster.group("workers")), pgbouncer)
            causes = f"{pgbouncer} for PgBouncer, {budget['direct']} for commands that connect directly"
            settings = "pgbouncer_connections"
        elif demand is not None and not application.pooling:
            budget = demand
            causes = (
                f"{demand['pools']} for the pools, {demand['switch']} for hosts that switch releases, "
                f"{demand['queues']} for workers, {demand['failover']} left open by a failed load balancer"
            )
            settings = "workers, threads or concurrency in the application"
        else:
            continue
        total = budget["total"]
        if total + reserved > limit:
            yield Problem(
                cluster.where("postgres_max_connections", limit),
                f"must be at least {total + reserved}, not {limit}: {causes}, {reserved} reserved",
                str(limit),
                f"Raise it, or lower {settings}.",
            )


def _clients(cluster: Cluster, application: Application) -> Iterator[Problem]:
    """With PgBouncer, the load balancers limit the number of clients."""
    needed = _needed(cluster, application)
    if needed is None or not application.pooling:
        return
    clients = needed["total"] - needed["failover"]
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


def _memory(cluster: Cluster, application: Application) -> Iterator[Problem]:
    described = application.model_dump()
    for host, variables in cluster.hosts.items():
        memory = variables.get("node_memory_megabytes")
        if not isinstance(memory, int):
            continue
        node = HostCapacity(memory, host in cluster.group("app_servers"), host in cluster.group("workers"))
        beat = cluster.setting(host, "celery", "celery_beat_memory_megabytes")
        double = twice(described, node, beat if isinstance(beat, int) else 0)
        single = once(described, node)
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
