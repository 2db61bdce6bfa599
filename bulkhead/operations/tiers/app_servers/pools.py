"""The pools of the application, and their servers' states on the load balancers."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import RuntimeApi, Statistics
from bulkhead.config.description.application import Application
from bulkhead.config.description.pools import HttpPool
from bulkhead.config.inventory import Inventory
from bulkhead.errors import Error
from bulkhead.node.application.health import ANY_PAGE

Balancers = Mapping[str, Statistics]  # of each reachable load balancer
Mark = tuple[str, str]  # a drained server, and the pool that it is drained in


@dataclass(frozen=True)
class ServerPool:
    """A pool of application servers, as the application describes it."""

    name: str
    port: int
    min_healthy: int
    drain_seconds: int
    # Requests that a probe sends to a server: its readiness check, and pages that users request.
    paths: tuple[str, ...] = ()

    @property
    def backend(self) -> str:
        return f"pool_{self.name}"

    @property
    def least_others(self) -> int:
        """How many other servers must be up before one is drained: min_healthy, but at least one."""
        return max(1, self.min_healthy)

    def can_spare(self, host: str, up: Collection[str], *, size: float = math.inf) -> bool:
        """Whether enough other servers are up. With `size`, a pool that is too small needs all the others."""
        return len(up) - (host in up) >= min(self.least_others, size - 1)


def serving(pool: ServerPool, balancers: Balancers) -> set[str]:
    """Returns the servers that every reachable load balancer routes to."""
    by_balancer = [
        {name for name, server in statistics.backend(pool.backend).items() if server.serving}
        for statistics in balancers.values()
    ]
    return set.intersection(*by_balancer) if by_balancer else set()


def pools_of(application: Application) -> tuple[ServerPool, ...]:
    return tuple(
        ServerPool(
            name=application.footprint.pool(name),
            port=pool.port,
            min_healthy=pool.min_healthy,
            drain_seconds=pool.drain_deadline_seconds,
            paths=_paths(application, pool) if isinstance(pool, HttpPool) else (),
        )
        for name, pool in application.pools.items()
    )


def all_pools(inventory: Inventory) -> tuple[ServerPool, ...]:
    """Those of the selected application, or else of all."""
    return tuple(pool for own in inventory.per_application for pool in pools_of(own.checked_application()))


def _paths(application: Application, pool: HttpPool) -> tuple[str, ...]:
    page = next((route.path for route in pool.routes if route.path), ANY_PAGE)
    return tuple(dict.fromkeys((application.health.ready or ANY_PAGE, *(pool.smoke_paths or [page]))))


def read_balancers(
    inventory: Inventory, connections: Connections
) -> tuple[dict[str, Statistics], dict[str, str]]:
    """Returns the statistics of each reachable load balancer, and the error of each other one."""
    hosts = inventory.hosts("load_balancers")
    results = connections.map_hosts(hosts, RuntimeApi(connections).statistics)
    unreachable = {
        name: result.reason.splitlines()[0] for name, result in results.items() if isinstance(result, Error)
    }
    return {name: result for name, result in results.items() if not isinstance(result, Error)}, unreachable


def drained_in(balancers: Balancers, pools: Sequence[ServerPool]) -> frozenset[Mark]:
    return frozenset(
        (server.name, pool.name)
        for statistics in balancers.values()
        for pool in pools
        for server in statistics.backend(pool.backend).values()
        if server.drained or server.maintenance
    )


def disagreements(pools: Sequence[ServerPool], balancers: Balancers) -> list[str]:
    """Returns a line for each server that only some load balancers route to."""
    lines = []
    for pool in pools:
        by_balancer = {name: statistics.backend(pool.backend) for name, statistics in balancers.items()}
        for server in sorted({name for servers in by_balancer.values() for name in servers}):
            states = {
                lb: servers[server].state if server in servers else "missing"
                for lb, servers in by_balancer.items()
            }
            serves = {server in servers and servers[server].serving for servers in by_balancer.values()}
            if len(serves) > 1:
                reports = ", ".join(f"{lb} reports {state}" for lb, state in states.items())
                lines.append(f"{server} in pool {pool.name}: {reports}")
    return lines
