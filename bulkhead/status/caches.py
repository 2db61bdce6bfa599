"""The cache: its primary, and which replicas could take over. No finding is an outage: applications can run
without a cache."""

from __future__ import annotations

from dataclasses import dataclass

from bulkhead.config.problem import listed
from bulkhead.status.codes import Code
from bulkhead.status.facts import Node
from bulkhead.status.judge import UNKNOWN, Judge

SERVER, WATCH = "valkey-server.service", "valkey-watch.service"
PRIMARY, REPLICA = "primary", "replica"


@dataclass(frozen=True)
class Cache:
    name: str
    role: str
    state: str
    memory_bytes: int | None
    memory_limit_bytes: int | None
    well: bool


def caches(judge: Judge) -> tuple[Cache, ...]:
    nodes = judge.nodes("caches")
    rows = tuple(map(_row, nodes))
    if nodes:
        _judge_primary(judge, nodes)
        for node, row in zip(nodes, rows, strict=True):
            _judge_member(judge, node, row)
    return rows


def _row(node: Node) -> Cache:
    member = node.cache
    if member is None:
        stopped = node.services.get(SERVER, "active")
        state = "unreachable" if node.unreachable else stopped if stopped != "active" else "does not answer"
        return Cache(node.host, UNKNOWN, state, None, None, well=False)
    return Cache(
        name=node.host,
        role=PRIMARY if member.leads else REPLICA,
        state="serves" if member.leads else "in sync" if member.in_sync else "without data",
        memory_bytes=member.memory_bytes,
        memory_limit_bytes=member.memory_limit_bytes,
        well=member.in_sync,
    )


def _judge_primary(judge: Judge, nodes: list[Node]) -> None:
    known = [node for node in nodes if node.cache]
    primaries = [node.host for node in known if node.cache and node.cache.leads]
    if len(primaries) > 1:
        what = (
            f"the cache has {len(primaries)} primaries ({listed(primaries)}). Check again; if this persists:"
        )
        judge.report(Code.cache_split_brain, primaries, what, judge.journal(primaries[0], WATCH))
    elif not primaries and known and not judge.any_busy("caches", "cache"):
        blind = all(node.cache and node.cache.primary is None for node in known)
        code = Code.cache_no_primary_etcd if blind else Code.cache_no_primary
        why = ": no member can ask etcd" if blind else ""
        message = f"the cache has no primary{why}. A member leads within 15 s. Check again; if this persists:"
        judge.report(code, judge.environment, message, judge.journal(known[0].host, WATCH))


def _judge_member(judge: Judge, node: Node, row: Cache) -> None:
    if node.unreachable is not None or node.services.get(SERVER, "active") != "active":
        return  # a finding already
    if node.cache is None:
        what = f"{node.host}: Valkey does not answer: {node.unknown.get('cache', UNKNOWN)}"
        judge.silent(node, "cache", what, judge.journal(node.host, SERVER), Code.cache_unresponsive)
    elif not row.well and node.cache.primary:
        what = f"{node.host} has not copied the cache's primary yet. Check again; if this persists:"
        judge.report(Code.cache_replica_unsynced, node.host, what, judge.journal(node.host, SERVER))
