"""The cache: its primary, and which replicas could take over. No finding is an outage: applications can run
without a cache."""

from rich.console import RenderableType

from bulkhead.cluster import valkey
from bulkhead.config.problem import listed
from bulkhead.node.caches import probe
from bulkhead.node.caches.login import cache_login
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.pools import BalancerStatistics, Pool, in_roles, misplaced, pool_of
from bulkhead.status.report import Cache
from bulkhead.status.tier import TierStatus
from bulkhead.status.units import byte_count
from bulkhead.status.widgets import BAD, GOOD, columns, state_label

SERVER, WATCH = "valkey-server.service", "valkey-watch.service"
PRIMARY, REPLICA = "primary", "replica"
CACHE = "valkey"  # and for the cache


def caches(audit: Audit) -> tuple[Cache, ...]:
    nodes = audit.nodes("caches")
    rows = tuple(_row(node, audit.inventory.footprint.unit(SERVER)) for node in nodes)
    if nodes:
        _check_primary(audit, nodes)
        for node, row in zip(nodes, rows, strict=True):
            _check_member(audit, node, row)
    return rows


def _row(node: HostFacts, unit: str) -> Cache:
    member = node.cache
    if member is None:
        unit_state = node.services.get(unit, "active")
        state = (
            "unreachable" if node.unreachable else unit_state if unit_state != "active" else "does not answer"
        )
        return Cache(node.host, UNKNOWN, state, None, None, is_healthy=False)
    return Cache(
        name=node.host,
        role=PRIMARY if member.is_primary else REPLICA,
        state="serves" if member.is_primary else "in sync" if member.in_sync else "without data",
        memory_bytes=member.memory_bytes,
        memory_limit_bytes=member.memory_limit_bytes,
        is_healthy=member.in_sync,
    )


def _check_primary(audit: Audit, nodes: list[HostFacts]) -> None:
    responding = [node for node in nodes if node.cache]
    primaries = [node.host for node in responding if node.cache and node.cache.is_primary]
    if len(primaries) > 1:
        message = (
            f"the cache has {len(primaries)} primaries ({listed(primaries)}). Check again; if this persists:"
        )
        audit.report(Code.cache_split_brain, primaries, message, audit.journal(primaries[0], WATCH))
    elif not primaries and responding and not audit.any_busy("caches", "cache"):
        lacks_etcd = all(node.cache and node.cache.primary is None for node in responding)
        code = Code.cache_no_primary_etcd if lacks_etcd else Code.cache_no_primary
        reason = ": no member can reach etcd" if lacks_etcd else ""
        message = (
            f"the cache has no primary{reason}. Failover takes up to 15 s. Check again; if this persists:"
        )
        audit.report(code, audit.environment, message, audit.journal(responding[0].host, WATCH))


def _check_member(audit: Audit, node: HostFacts, row: Cache) -> None:
    unit = audit.inventory.footprint.unit(SERVER)
    if node.unreachable is not None or node.services.get(unit, "active") != "active":
        return  # already reported
    if node.cache is None:
        message = f"{node.host}: Valkey does not respond: {node.unknown.get('cache', UNKNOWN)}"
        audit.silent(node, "cache", message, audit.journal(node.host, SERVER), Code.cache_unresponsive)
    elif not row.is_healthy and node.cache.primary:
        message = f"{node.host} has not synced with the cache's primary yet. Check again; if this persists:"
        audit.report(Code.cache_replica_unsynced, node.host, message, audit.journal(node.host, SERVER))


def _table(rows: tuple[Cache, ...]) -> RenderableType:
    table = columns("", "role", "state", "memory")
    for row in rows:
        memory = f"{byte_count(row.memory_bytes)} of {byte_count(row.memory_limit_bytes)}"
        state = state_label(row.state, GOOD if row.is_healthy else BAD)
        table.add_row(row.name, row.role, state, memory if row.memory_bytes is not None else "")
    return table


def _cache_pool(audit: Audit, by_balancer: BalancerStatistics) -> Pool:
    """Adds a finding for each member that the load balancers use in the wrong role."""
    members = {node.host: node.cache for node in audit.nodes("caches") if node.cache is not None}
    expected = {host for host, member in members.items() if member.is_primary}
    pool = in_roles(pool_of(audit, "cache", CACHE + audit.inventory.suffix, "caches", by_balancer), expected)
    for server in pool.servers:
        if not server.is_healthy and server.name in members:
            message = misplaced(pool, server, expected)
            hint = audit.journal(next(iter(by_balancer)), "haproxy")
            audit.report(Code.cache_misrouted, server.name, message, hint)
    return pool


STATUS = TierStatus(
    "caches",
    probe,
    login=cache_login,
    parse=lambda response: {"cache": response.parsed("cache", valkey.parse)},
    check=lambda audit: {"caches": caches(audit)},
    sections=lambda view: [("CACHE", view.caches, _table(view.caches))],
    back_ends={CACHE: _cache_pool},
)
