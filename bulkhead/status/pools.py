"""Pools and their servers, as each load balancer sees them."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from bulkhead.cluster import haproxy
from bulkhead.config.problem import listed
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code

BalancerStatistics = Mapping[str, haproxy.Statistics]  # by load balancer
# A busy server misses a single check now and then. It stays in the pool, and keeps its connections.
IN_SERVICE = frozenset({"up", "going down"})


@dataclass(frozen=True)
class Server:
    name: str
    states: Mapping[str, str]  # as each load balancer sees it
    sessions: int
    is_healthy: bool


@dataclass(frozen=True)
class Pool:
    name: str
    backend: str
    servers: tuple[Server, ...]


def pools(audit: Audit) -> tuple[Pool, ...]:
    by_balancer = {
        node.host: node.haproxy for node in audit.nodes("load_balancers") if node.haproxy is not None
    }
    if not by_balancer:
        return ()
    rows = []
    # Before the first release every server is down: the missing release is the finding.
    servers = audit.reached("app_servers")
    no_release = bool(servers) and all(node.release and node.release.current is None for node in servers)
    for name in audit.pools:
        rows.append(pool_of(audit, name, f"pool_{name}", "app_servers", by_balancer))
    if not no_release:
        _check_pools(audit, rows, by_balancer)
        _check_servers(audit, rows)
    for backend, check in audit.back_ends.items():
        if any(statistics.backend(backend) for statistics in by_balancer.values()):
            rows.append(check(audit, by_balancer))
    return tuple(row for row in rows if row.servers or row.name != "cache")  # an application may have none


def pool_of(audit: Audit, name: str, backend: str, group: str, by_balancer: BalancerStatistics) -> Pool:
    backends = {lb: statistics.backend(backend) for lb, statistics in by_balancer.items()}
    servers = []
    for host in audit.inventory.hosts(group):
        entries = {lb: members.get(host.name) for lb, members in backends.items()}
        states = {lb: server.state if server else "missing" for lb, server in entries.items()}
        sessions = sum(server.sessions for server in entries.values() if server)
        servers.append(Server(host.name, states, sessions, set(states.values()) <= IN_SERVICE))
    return Pool(name, backend, tuple(servers))


def _check_pools(audit: Audit, pools: list[Pool], by_balancer: BalancerStatistics) -> None:
    """Adds one finding for all pools that lack the same number of servers on the same load balancers."""
    groups: dict[tuple[int, int, tuple[str, ...]], list[Pool]] = {}
    for pool in pools:
        minimum = int(audit.pools[pool.name].get("min_healthy", 1))
        serving = {
            lb: sum(server.serving for server in statistics.backend(pool.backend).values())
            for lb, statistics in by_balancer.items()
        }
        for count in sorted({total for total in serving.values() if total < max(1, minimum)}):
            balancers = tuple(lb for lb, total in serving.items() if total == count)
            groups.setdefault((count, minimum if count else 1, balancers), []).append(pool)
    for (count, minimum, balancers), affected in groups.items():
        subject = f"{_label(affected)} {'has' if len(affected) == 1 else 'have'}"
        where = "" if len(balancers) == len(by_balancer) else f" on {listed(balancers)}"
        names = [pool.name for pool in affected]
        hint = _recovery_hint(audit, affected[0], balancers[0])
        if count:
            message = f"{subject} {count} healthy server{'s' if count > 1 else ''}{where}, minimum {minimum}"
            audit.report(Code.pool_degraded, names, message, hint)
        else:
            audit.report(Code.pool_down, names, f"{subject} no healthy server{where}: users get errors", hint)


def _label(pools: list[Pool]) -> str:
    return f"pool{'s' if len(pools) > 1 else ''} {listed(pool.name for pool in pools)}"


def _check_servers(audit: Audit, pools: list[Pool]) -> None:
    """Adds one finding for a server in the same state in several pools."""
    groups: dict[tuple[str, str], list[tuple[Pool, Server]]] = {}
    for pool in pools:
        for server in pool.servers:
            unreachable = audit.facts.nodes[server.name].unreachable is not None
            if not (server.is_healthy or unreachable):
                groups.setdefault((server.name, states_of(server)), []).append((pool, server))
    for (name, states_by_balancer), affected in groups.items():
        where = _label([pool for pool, _ in affected])
        states = set(affected[0][1].states.values())
        if len(states) > 1:
            code = Code.server_state_mismatch
            message = f"the load balancers disagree about {name} in {where}: {states_by_balancer}"
        else:
            (state,) = states
            code = Code.server_not_configured if state == "missing" else Code.server_down
            code = Code.server_drained if _is_drained(state) else code
            message = f"{name} is {state} in {where}"
        audit.report(code, name, message, _hint(audit, affected[0][1], [pool.name for pool, _ in affected]))


def _recovery_hint(audit: Audit, pool: Pool, lb: str) -> str:
    """The command that restores the first server that this load balancer does not use."""
    server = next((candidate for candidate in pool.servers if candidate.states[lb] not in IN_SERVICE), None)
    if server is None:
        return audit.journal(lb, "haproxy")
    node = audit.facts.nodes[server.name]
    if audit.busy(node):
        return audit.on(server.name, "uptime")
    if node.unreachable is not None:
        return audit.bring_back(server.name)
    return _hint(audit, server, [pool.name])


def _hint(audit: Audit, server: Server, pools: list[str]) -> str:
    only = pools[0] if len(pools) == 1 else None
    if any(map(_is_drained, server.states.values())):
        return audit.command_line("undrain", server.name, *(("--pool", only) if only else ()))
    missing = [lb for lb, state in server.states.items() if state == "missing"]
    if missing:
        return audit.converge("load_balancers", missing[0])
    return audit.journal(server.name, f"'{audit.application}-{(only or '*').rpartition('.')[2]}@*'")


def _is_drained(state: str) -> bool:
    return "drained" in state or state == "maintenance"


def states_of(server: Server) -> str:
    return ", ".join(f"{state} on {lb}" for lb, state in server.states.items())


def in_roles(pool: Pool, expected: Collection[str]) -> Pool:
    """The pool, in which only these servers should be up."""
    servers = []
    for server in pool.servers:
        serves = server.name in expected
        states = {
            lb: "standby" if state == "down" and not serves else state for lb, state in server.states.items()
        }
        healthy = set(states.values()) <= (IN_SERVICE if serves else {"standby"})
        servers.append(Server(server.name, states, server.sessions, healthy))
    return Pool(pool.name, pool.backend, tuple(servers))


def misplaced(pool: Pool, server: Server, expected: Collection[str]) -> str:
    state = "up" if server.name in expected else "down"
    return f"{server.name} should be {state} in pool {pool.name}: {states_of(server)}"
