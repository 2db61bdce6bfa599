"""Derives the settings of roles and operations from the application and the inventory. Pure functions.

plugins/filter/bulkhead.py exposes these functions as filters of the same names.
"""

import ipaddress
from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.capacity.sizes import QUEUE_PARENT_MEGABYTES, SSH_LOOKUP_MEGABYTES
from bulkhead.config.description.application import Application, parse
from bulkhead.config.description.pools import Pool
from bulkhead.config.filers import path_of
from bulkhead.config.problem import Problem

# An idle Django process needs about this much; with a lower limit it would be replaced after each task.
QUEUE_CHILD_MEGABYTES = 96

# The key lookup service of sshd: parallel requests, each with a database connection.
SSH_THREADS = 4

# Migrations, and commands of operators (`release run`).
RUN_CONNECTIONS = 5

# The default of role postgres, and the memory for each connection above it.
USUAL_CONNECTIONS = 150
CONNECTION_MEGABYTES = 10
# More from this much memory on. The steps lie between the usual sizes of hosts.
CONNECTIONS_BY_MEGABYTES = {0: USUAL_CONNECTIONS, 5000: 400, 11000: 800, 22000: 1600}

VOLUME_FIELDS = ("id", "state", "quota_gigabytes")


class InvalidError(ValueError):
    """The data is not valid; the message lists the problems."""

    def __init__(self, problems: Iterable[Problem]) -> None:
        super().__init__("\n".join(map(str, problems)))


def application_of(raw: Any) -> Application:
    if isinstance(raw, Application):
        return raw
    application, problems = parse(raw)
    if application is None or problems:
        raise InvalidError(problems)
    return application


def described(raw: Any) -> dict[str, Any]:
    """The complete description with every field; fields without a value are None."""
    return application_of(raw).model_dump(mode="json")


def http_pools(raw: Any) -> list[dict[str, Any]]:
    """The HTTP pools as a list, each with its `name` and all fields."""
    return [_named(name, pool) for name, pool in application_of(raw).http_pools.items()]


def _named(name: str, pool: Pool) -> dict[str, Any]:
    return {"name": name, **pool.model_dump(mode="json")}


def ssh_pools(raw: Any, volumes: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The pools with `ssh` as a list, with the limits of their services. Preflight allows one."""
    application = application_of(raw)
    return [
        {
            "name": name,
            "port": application.tcp_pools[name].port,
            "max_connections": application.tcp_pools[name].max_connections,
            "command": list(ssh.command),
            "memory_megabytes": ssh.memory_megabytes,
            "threads": SSH_THREADS,
            "lookup_megabytes": SSH_LOOKUP_MEGABYTES,
            "volumes": len([volume for volume in volumes if volume["state"] != "retired"]),
        }
        for name, ssh in application.ssh_pools.items()
    ]


def queues(raw: Any) -> list[dict[str, Any]]:
    """The queues as a list, each with its `name` and all fields. The first is the application's default."""
    return [{"name": name, **queue.model_dump()} for name, queue in application_of(raw).queues.items()]


def schedules(raw: Any) -> list[dict[str, Any]]:
    """The schedules as a list, each with its `name` and all fields."""
    return [{"name": name, **entry.model_dump()} for name, entry in application_of(raw).schedules.items()]


def processes(raw: Any) -> list[dict[str, Any]]:
    """The long-running commands as a list, each with its `name` and all fields."""
    return [
        {"name": name, **process.model_dump(mode="json")}
        for name, process in application_of(raw).processes.items()
    ]


def timers(raw: Any) -> list[dict[str, Any]]:
    """The timers as a list, each with its `name` and all fields."""
    return [
        {"name": name, **timer.model_dump(mode="json")} for name, timer in application_of(raw).timers.items()
    ]


def release_links(raw: Any) -> dict[str, str]:
    """The value of `release_links`."""
    return application_of(raw).links


def volume_places(volumes: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The volumes for the application's settings: mount point, state and quota of each."""
    return [
        {"path": path_of(volume["id"]), **{name: volume[name] for name in VOLUME_FIELDS}}
        for volume in volumes
    ]


def queue_child_megabytes(queue: Mapping[str, Any]) -> int:
    """Memory limit of each worker process of a queue. A process above it is replaced."""
    return int((queue["memory_megabytes"] - QUEUE_PARENT_MEGABYTES) // queue["concurrency"])


def node_servers(hosts: Iterable[str], hostvars: Mapping[str, Mapping[str, Any]]) -> list[dict[str, str]]:
    """Hosts as {name, internal address}: `groups[app_servers_group] | node_servers(hostvars)`."""
    return [
        {"name": host, "address": hostvars[host].get("node_address") or hostvars[host]["ansible_host"]}
        for host in hosts
    ]


def addresses_of_kind(virtual_addresses: Iterable[Mapping[str, Any]], kind: str) -> list[str]:
    """The virtual IPs of one kind, `public` or `internal`, as text."""
    return [vip["address"] for vip in virtual_addresses if vip["kind"] == kind]


def own_addresses(hosts: Iterable[str], hostvars: Mapping[str, Mapping[str, Any]]) -> list[dict[str, str]]:
    """The name and public address of each of these load balancers that accepts public traffic."""
    return [
        {"name": host, "address": str(hostvars[host].get("public_address") or hostvars[host]["ansible_host"])}
        for host in hosts
        if hostvars[host].get("accepts_public_traffic", True)
    ]


def published_addresses(
    balancers: Iterable[Mapping[str, str]], hostvars: Mapping[str, Mapping[str, Any]]
) -> dict[str, list[str]]:
    """All addresses that DNS may have for each load balancer, from the result of own_addresses()."""
    return {
        entry["name"]: [entry["address"], *filter(None, [hostvars[entry["name"]].get("public_address_ipv6")])]
        for entry in balancers
    }


def interface_of(address: str, node_networks: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """The interface for an address, as {interface, prefix, cidr}. Uses the narrowest matching network."""
    ip = ipaddress.ip_address(address)
    networks = [(ipaddress.ip_network(entry["network"]), entry["interface"]) for entry in node_networks]
    matching = [entry for entry in networks if ip in entry[0]]
    if not matching:
        known = ", ".join(str(network) for network, _ in networks) or "none"
        raise ValueError(f"{address} is outside the host's networks (node_networks: {known})")
    network, interface = max(matching, key=lambda entry: entry[0].prefixlen)
    return {"interface": interface, "prefix": network.prefixlen, "cidr": f"{ip}/{network.prefixlen}"}


def share(total: int, percent: str) -> int:
    """The percentage of the total, rounded down, but at least 1."""
    return max(1, total * int(percent[:-1]) // 100)


def database_connections(raw: Any, app_servers: int, workers: int, at_once: str) -> dict[str, int]:
    """Maximum number of database connections, by cause, and their `total`.

    One connection for each thread of a Gunicorn pool, one for the readiness check of each process, one for
    each parallel SSH lookup, one for each process of a queue, two for the scheduler of a worker host (its own
    and the outbox's), and one for each long-running command and timer. During a deploy, `at_once` of a tier's
    hosts run the old and the new release. When the internal address moves, all clients reconnect, and the old
    connections count until TCP keepalive closes them. At other times, that reserve lets all hosts run both.
    """
    application = application_of(raw)
    node = sum(pool.workers * (pool.threads + 1) for pool in application.http_pools.values())
    node += SSH_THREADS * len(application.ssh_pools)
    commands, once = _command_connections(application)
    worker = sum(queue.concurrency for queue in application.queues.values()) + commands
    switch = max(
        node * share(app_servers, at_once) if app_servers else 0,
        worker * share(workers, at_once) if workers else 0,
    )
    parts = {"pools": node * app_servers, "switch": switch, "queues": worker * workers + once}
    parts["failover"] = parts["pools"] + parts["queues"]
    return {**parts, "total": sum(parts.values())}


def _command_connections(application: Application) -> tuple[int, int]:
    """Connections of the scheduler and other commands on each worker host, and of those that run once."""
    copies = [process.copies for process in application.processes.values() if not process.single]
    once = len(application.processes) - len(copies) + len(application.timers)
    return (2 if application.beat else 0) + sum(copies), once


def pooled_connections(raw: Any, workers: int, pgbouncer: int) -> dict[str, int]:
    """Maximum number of database connections with PgBouncer, by cause, and their `total`.

    Pools and queues share PgBouncer's, however many there are. Other commands connect directly. They count
    twice, for a deploy or a move of the internal address.
    """
    node, once = _command_connections(application_of(raw))
    parts = {"pgbouncer": int(pgbouncer), "direct": 2 * (node * workers + once) + RUN_CONNECTIONS}
    return {**parts, "total": sum(parts.values())}


def connection_limit(connections: int, node_memory_megabytes: int, reserved: int = 8) -> int:
    """Value of postgres_max_connections: by the host's memory, or more if the applications need it and the
    memory allows it.

    It leaves room for more applications and grows in steps of 50, because a change restarts every database
    server.
    """
    memory = int(node_memory_megabytes)
    least = max(limit for megabytes, limit in CONNECTIONS_BY_MEGABYTES.items() if memory >= megabytes)
    needed = -(-(int(connections) + int(reserved)) // 50) * 50
    return max(least, min(needed, memory // CONNECTION_MEGABYTES))


def postgres_sizing(node_memory_megabytes: int, connections: int) -> dict[str, int]:
    """PostgreSQL's memory settings in megabytes, from the memory for PostgreSQL, etcd and Patroni.

    By the manual's advice, shared_buffers is a quarter of the memory and effective_cache_size three quarters.
    work_mem lets all connections run two sorts at the same time in another quarter. With PostgreSQL's
    max_wal_size of 1 GB, a large server would checkpoint continuously.
    """
    memory = int(node_memory_megabytes)
    return {
        "shared_buffers_megabytes": max(32, memory // 4),
        "effective_cache_size_megabytes": max(64, memory * 3 // 4),
        "maintenance_work_mem_megabytes": min(1024, max(16, memory // 16)),
        "max_wal_size_megabytes": min(8192, max(1024, memory // 8)),
        "work_mem_megabytes": max(1, memory // 4 // (2 * max(1, int(connections)))),
    }


# Functions of an application.
OF_APPLICATION = (
    described,
    http_pools,
    ssh_pools,
    queues,
    schedules,
    processes,
    timers,
    release_links,
    database_connections,
    pooled_connections,
)
FILTERS = (
    *OF_APPLICATION,
    volume_places,
    queue_child_megabytes,
    node_servers,
    addresses_of_kind,
    own_addresses,
    published_addresses,
    interface_of,
    postgres_sizing,
    connection_limit,
)
