"""Rules between the application's pools, queues and schedules."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.config import backup_hosts
from bulkhead.config.description.application import Application
from bulkhead.config.description.derived_settings import DERIVED
from bulkhead.config.description.pools import HttpPool, Pool
from bulkhead.config.description.queues import Queue
from bulkhead.config.problem import Problem, listed
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.cluster import Cluster

# HAProxy disconnects a client that sends nothing for this long (templates/haproxy/defaults.cfg.j2).
CLIENT_TIMEOUT_SECONDS = 60
HTTP_PORTS = (80, 443)
OPERATORS_SSH_PORT = 22
BROKER_API_PORT = 15671  # in no tier record, because no other host connects to it
# The records of these tiers list the pools' own range, ports that only a backup repository has, or those
# that preflight/monitors.py checks.
NO_FIXED_PORTS = ("app_servers", "builders", "backups", "monitors")


@dataclass(frozen=True)
class Order:
    """The first timeout must be shorter than the second."""

    shorter: str
    longer: str
    reason: str


# Otherwise the outer timeout expires first: the client gets an error while the work continues.
HTTP_ORDERS = (
    Order(
        "timeout_seconds",
        "server_timeout_seconds",
        "HAProxy would return 504 while Gunicorn is still processing the request",
    ),
    Order(
        "server_timeout_seconds",
        "drain_deadline_seconds",
        "a drain would abort requests that HAProxy is still waiting for",
    ),
)
QUEUE_ORDERS = (
    Order("soft_time_limit_seconds", "time_limit_seconds", "a task would be killed before its soft limit"),
    Order(
        "time_limit_seconds", "drain_deadline_seconds", "a drain would kill tasks that are within their limit"
    ),
)


def check(cluster: Cluster) -> list[Problem]:
    application = cluster.application
    if application is None:
        return list(cluster.parsed[1])
    rules: tuple[Callable[[Cluster, Application], Iterator[Problem]], ...] = (
        _routes,
        _ports,
        _ports_of_other_tiers,
        _timeouts,
        _servers,
        _ssh,
        _environment,
        _programs,
        _queues,
        _schedules,
    )
    return [*cluster.parsed[1], *(problem for rule in rules for problem in rule(cluster, application))]


def _routes(cluster: Cluster, application: Application) -> Iterator[Problem]:
    seen: dict[tuple[str, ...], str] = {}
    for name, pool in application.http_pools.items():
        for index, route in enumerate(pool.routes):
            first = seen.setdefault(route.key, name)
            if first != name:
                yield Problem(
                    cluster.at("pools", name, "routes", index),
                    f"the pools {first} and {name} have the same route, {route}",
                    str(route),
                    "Give each pool a different host, path or header.",
                )


def _ports(cluster: Cluster, application: Application) -> Iterator[Problem]:
    seen: dict[int, str] = {}
    listening: dict[int, str] = {}
    for name, pool in application.pools.items():
        first = seen.setdefault(pool.port, name)
        if first != name:
            yield Problem(
                cluster.at("pools", name, "port"),
                f"the pools {first} and {name} have the same port, {pool.port}",
                str(pool.port),
                "Give each pool its own port.",
            )
    for name, tcp in application.tcp_pools.items():
        first = listening.setdefault(tcp.listen_port, name)
        if first != name or tcp.listen_port in HTTP_PORTS:
            other = "HTTP" if tcp.listen_port in HTTP_PORTS else f"the pool {first}"
            yield Problem(
                cluster.at("pools", name, "listen_port"),
                f"the pool {name} cannot listen on {tcp.listen_port}: {other} already uses it",
                str(tcp.listen_port),
                "Choose a free port.",
            )


def _ports_of_other_tiers(cluster: Cluster, application: Application) -> Iterator[Problem]:
    """preflight/load_balancers.py checks the `listen_port` of TCP pools."""
    listeners = {
        host: _listeners(cluster, host) for host in cluster.group("app_servers") if host in cluster.hosts
    }
    for name, pool in application.pools.items():
        if host := next((host for host, ports in listeners.items() if pool.port in ports), None):
            purpose = listeners[host][pool.port]
            message = f"the pool {name} cannot use port {pool.port}: {host} needs it for {purpose}"
            yield Problem(cluster.at("pools", name, "port"), message, str(pool.port), "Choose another port.")


def _listeners(cluster: Cluster, host: str) -> dict[int, str]:
    """The TCP ports of a host's tiers, without the pools, and their purposes."""
    groups = [group for group in cluster.tiers_of(host) if group not in NO_FIXED_PORTS]
    if not cluster.variable("backup_s3") and host in backup_hosts.choose(cluster.group):
        groups.append("backups")
    ports = {BROKER_API_PORT: "RabbitMQ's management API"} if "brokers" in groups else {}
    if "load_balancers" in groups and not cluster.variable("virtual_addresses"):
        ports |= dict.fromkeys(HTTP_PORTS, "the site")  # on every address of the host
    for tier in (TIERS[group] for group in groups):
        ports |= {endpoint.port: "metrics" for endpoint in tier.metrics if not endpoint.exporter}
        for port in reversed(tier.ports):
            if port.protocol == "tcp":
                ports |= dict.fromkeys(range(port.first, max(port.first, port.last) + 1), port.purpose)
    return ports


def _timeouts(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for name, pool in application.pools.items():
        yield from _ordered(cluster, "pools", name, pool, HTTP_ORDERS if isinstance(pool, HttpPool) else ())
        if pool.queue_timeout_seconds >= CLIENT_TIMEOUT_SECONDS:
            yield Problem(
                cluster.at("pools", name, "queue_timeout_seconds"),
                f"must be less than HAProxy's client timeout ({CLIENT_TIMEOUT_SECONDS}), not "
                f"{pool.queue_timeout_seconds}: waiting clients would be disconnected",
                str(pool.queue_timeout_seconds),
                f"Lower it below {CLIENT_TIMEOUT_SECONDS}.",
            )
    for name, queue in application.queues.items():
        yield from _ordered(cluster, "queues", name, queue, QUEUE_ORDERS)


def _ordered(
    cluster: Cluster, kind: str, name: str, entry: Pool | Queue, orders: tuple[Order, ...]
) -> Iterator[Problem]:
    for order in orders:
        shorter, longer = getattr(entry, order.shorter), getattr(entry, order.longer)
        if shorter >= longer:
            yield Problem(
                cluster.at(kind, name, order.shorter),
                f"must be less than {order.longer} ({longer}), not {shorter}: {order.reason}",
                str(shorter),
                f"Lower {order.shorter} or raise {order.longer}.",
            )


def _servers(cluster: Cluster, application: Application) -> Iterator[Problem]:
    count = len(cluster.group("app_servers"))
    for name, pool in application.pools.items():
        if count and pool.min_healthy > count:
            yield Problem(
                cluster.at("pools", name, "min_healthy"),
                f"must be at most {count}, the number of application servers, not {pool.min_healthy}",
                str(pool.min_healthy),
                f"Lower it, or add hosts to the group {cluster.group_name('app_servers')}.",
            )


def _ssh(cluster: Cluster, application: Application) -> Iterator[Problem]:
    """One sshd serves all repositories, separate from the operators' sshd."""
    names = list(application.ssh_pools)
    for name in names[1:]:
        yield Problem(
            cluster.at("pools", name, "ssh"),
            f"the pools {names[0]} and {name} both set ssh",
            name,
            "Keep ssh in one of them: one sshd serves all repositories.",
        )
    for name in names:
        for field in ("port", "listen_port"):
            if getattr(application.tcp_pools[name], field) == OPERATORS_SSH_PORT:
                yield Problem(
                    cluster.at("pools", name, field),
                    f"the pool {name} cannot use port {OPERATORS_SSH_PORT}: the operators' sshd uses it on "
                    "every host",
                    str(OPERATORS_SSH_PORT),
                    "Choose another port, for example 2222.",
                )


def _environment(cluster: Cluster, application: Application) -> Iterator[Problem]:
    derived = cluster.variable("application_environment", {})
    sources: tuple[tuple[str, Mapping[str, Any]], ...] = (
        ("application.environment", application.environment),
        ("application_environment", derived if isinstance(derived, Mapping) else {}),
    )
    for path, settings in sources:
        for name in settings:
            if name in DERIVED:
                yield Problem(
                    f"{path}.{name}",
                    f"{name} cannot be set: Bulkhead derives {name.partition('_')[0]}_* from the inventory",
                    name,
                    "Remove it.",
                )
            elif name in application.secrets:
                yield Problem(
                    f"{path}.{name}",
                    f"{name} is also in application.secrets",
                    name,
                    "Remove it from one of the two.",
                )


def _programs(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for field, kind, example in (
        ("celery", "queues", f"{application.name}.celery:app"),
        ("beat", "schedules", "[python, manage.py, beat]"),
    ):
        if getattr(application, kind) and getattr(application, field) is None:
            yield Problem(
                cluster.at(kind),
                f"there are {kind}, but application.{field} is not set",
                field,
                f"Set it, for example to {example}.",
            )


def _queues(cluster: Cluster, application: Application) -> Iterator[Problem]:
    """Every queue needs brokers and workers, and has the same limits on all workers."""
    for tier in ("workers", "brokers"):
        if application.queues and not cluster.group(tier):
            yield Problem(
                cluster.at("queues"),
                f"there are queues ({listed(application.queues)}), but no {tier}",
                "queues",
                f"Add hosts to the group {cluster.group_name(tier)}, or remove the queues.",
            )
    served: dict[str, list[tuple[str, Mapping[str, Any]]]] = {}
    for host in cluster.hosts_with("celery"):
        queues = cluster.hosts[host].get("celery_queues")
        for queue in queues if isinstance(queues, list) else []:
            if isinstance(queue, Mapping) and "name" in queue:
                served.setdefault(str(queue["name"]), []).append((host, queue))
    for name in application.queues:
        workers = served.get(name, [])
        if cluster.hosts_with("celery") and not workers and not cluster.is_broken("celery_queues"):
            yield Problem(
                cluster.at("queues", name),
                f"no worker serves the queue {name}: celery_queues does not list it on "
                f"{listed(cluster.hosts_with('celery'))}",
                name,
                "Remove celery_queues from host_vars and group_vars: the application defines it.",
            )
        for host, queue in workers:
            first, reference = workers[0]
            differing = sorted(
                field for field in {*queue, *reference} if queue.get(field) != reference.get(field)
            )
            if differing:
                yield Problem(
                    cluster.where(f"hosts.{host}.celery_queues", queue),
                    f"the queue {name} has different limits: "
                    + ", ".join(
                        f"{field} is {reference.get(field)} on {first} and {queue.get(field)} on {host}"
                        for field in differing
                    ),
                    name,
                    "Remove celery_queues from host_vars and group_vars: the application defines the limits.",
                )


def _schedules(cluster: Cluster, application: Application) -> Iterator[Problem]:
    for name, schedule in application.schedules.items():
        if schedule.queue not in application.queues:
            yield Problem(
                cluster.at("schedules", name, "queue"),
                f"the schedule {name} uses the queue {schedule.queue}, which does not exist",
                schedule.queue,
                f"Use one of the application's queues ({listed(application.queues)}), or add this one.",
            )
