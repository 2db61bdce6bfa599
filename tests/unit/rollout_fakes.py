"""An application, the facts of its hosts, and its pools on the load balancers."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from cluster_fakes import server, statistics

from bulkhead.cluster.haproxy import Statistics
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.operations.tiers.application.hosts import AppNode, Target

OLD, NEW = "ba9876543210", "0123456789ab"
TARGET = Target(NEW, "n")
POOLS = (ServerPool("web", 8001, 1, 60, ("/readyz", "/")),)
POOL = {
    "kind": "http",
    "port": 8001,
    "routes": [{"path": "/"}],
    "workers": 1,
    "threads": 1,
    "timeout_seconds": 1,
    "server_timeout_seconds": 2,
    "queue_timeout_seconds": 1,
    "drain_deadline_seconds": 40,
    "memory_megabytes": 64,
    "min_healthy": 0,
}
APPLICATION: dict[str, Any] = {
    "name": "shop",
    "source": "shop",
    "requirements": "requirements.txt",
    "wsgi": "shop:application",
    "migrate": ["python", "manage.py", "migrate"],
    "health": {"live": "/livez", "ready": "/readyz"},
    "pools": {"web": POOL},
}
QUEUE = {
    "concurrency": 1,
    "prefetch": 1,
    "soft_time_limit_seconds": 10,
    "time_limit_seconds": 20,
    "memory_megabytes": 256,
    "drain_deadline_seconds": 600,
}


def node(host: str, current: str | None = OLD, **changes: Any) -> AppNode:
    return replace(AppNode(host, current, sha256={OLD: "o", NEW: "n"}), **changes)


def nodes(hosts: Sequence[str], **changes: Any) -> dict[str, AppNode]:
    return {host: node(host, **changes) for host in hosts}


def balancers(
    hosts: Sequence[str],
    *,
    down: Sequence[str] = (),
    drained: Sequence[str] = (),
    lbs: Sequence[str] = ("lb1", "lb2"),
    pools: Sequence[ServerPool] = POOLS,
) -> dict[str, Statistics]:
    servers = [
        server(pool.backend, host, "down" if host in down else "up", drained=host in drained)
        for pool in pools
        for host in hosts
    ]
    return {lb: statistics(servers) for lb in lbs}


class Played:
    """The pools on the load balancers."""

    has_balancers = True
    pools = POOLS

    def __init__(self, hosts: Mapping[str, AppNode]) -> None:
        self.nodes = dict(hosts)
        self.drained: set[str] = set()
        self.left: dict[str, list[int]] = {}  # the session counts that each host reports in turn
        self.asked: list[str] = []
        self.silent: list[str] = []  # unreachable load balancers

    def mark(self, mark: str, host: str, _pools: Sequence[ServerPool]) -> Sequence[str]:
        self.asked.append(f"{mark} {host}")
        (self.drained.add if mark == "drain" else self.drained.discard)(host)
        return self.silent

    def serving(self) -> set[str]:
        return set(self.nodes) - self.drained

    def balancers(self) -> dict[str, Statistics]:
        lbs = [lb for lb in ("lb1", "lb2") if lb not in self.silent]
        return balancers(list(self.nodes), drained=sorted(self.drained), lbs=lbs)

    def sessions(self, host: str, _pools: Sequence[ServerPool]) -> int:
        self.asked.append(f"sessions {host}")
        counts = self.left.get(host, [])
        return counts.pop(0) if counts else 0
