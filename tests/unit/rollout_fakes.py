"""A fake cluster for testing a rollout's decisions: hosts, drain marks, and a killed controller."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from cluster_fakes import server, statistics

from bulkhead.cluster.haproxy import Statistics
from bulkhead.cluster.traffic import Request
from bulkhead.errors import Error, FailedError, HostError, RefusedError
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.operations.tiers.application.hosts import AppNode, Target

OLD, NEW = "ba9876543210", "0123456789ab"
TARGET = Target(NEW, "n")
POOLS = (ServerPool("web", 8001, 1, 60, ("/readyz", "/")),)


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
    asked_again: Mapping[str, int] | None = None,
) -> dict[str, Statistics]:
    again = asked_again or {}
    servers = [
        server(
            pool.backend,
            host,
            "down" if host in down else "up",
            drained=host in drained,
            asked_again=again.get(host, 0),
        )
        for pool in pools
        for host in hosts
    ]
    return {lb: statistics(servers) for lb in lbs}


class Killed(BaseException):
    """SIGKILL: no code of the controller runs after it."""


class Played:
    """The state of the hosts and load balancers. `fails` makes the next call of a verb on a host fail."""

    has_balancers = True
    pools = POOLS

    def __init__(self, hosts: Mapping[str, AppNode]) -> None:
        self.nodes = dict(hosts)
        self.drained: set[str] = set()
        self.fails: dict[tuple[str, str], str] = {}
        self.bad: set[tuple[str, str]] = set()  # host and release: it fails its health checks
        self.flaky: set[tuple[str, str]] = set()  # host and release: every fourth request fails
        self.wrong: set[tuple[str, str]] = set()  # host and release: it fails the probes
        self.left: dict[str, list[int]] = {}  # the session counts that each host reports in turn
        self.asked: list[str] = []
        self.without_sessions: list[str] = []  # hosts that were switched without sessions
        self.reverted: list[str] = []  # hosts that got their earlier settings back
        self.silent: list[str] = []  # unreachable load balancers
        self.migrated = "Applying jobs.0002... OK\n"  # the output of migrations
        self.dead = False
        self.preferred = ""  # the server that requests are steered to
        self.least = len(hosts)  # the fewest servers that were ever in service
        self.crashing: set[tuple[str, str]] = set()  # host and release: HAProxy retries on other servers
        self.asked_again: Counter[str] = Counter()
        self._lock = threading.Lock()

    def _call(self, verb: str, host: str, arguments: str = "") -> None:
        if self.dead:
            raise Killed
        with self._lock:
            self.asked.append(f"{verb} {host} {arguments}".strip())
            if (reason := self.fails.pop((verb, host), None)) is not None:
                raise HostError(host, reason)

    def kill(self) -> None:
        """Kills the controller between two of its calls."""
        self.dead = True
        raise Killed

    def send(self, hosts: Sequence[str], _say: object = None) -> Mapping[str, Error | None]:
        results: dict[str, Error | None] = {}
        for host in hosts:
            try:
                self._call("send", host)
                self.nodes[host] = replace(self.nodes[host], sha256={**self.nodes[host].sha256, NEW: "n"})
                results[host] = None
            except FailedError as error:
                results[host] = error
        return results

    def configure(self, hosts: Sequence[str], _release: str) -> Mapping[str, str | Error]:
        return {
            host: HostError(host, reason) for host in hosts if (reason := self.fails.get(("configure", host)))
        }

    def check(self, host: str, _release: str, _say: Any) -> None:
        if reason := self.fails.get(("check", host)):
            raise RefusedError(reason)

    def migrate(self, host: str, release: str) -> str:
        self._call("migrate", host, release)
        return self.migrated

    def after(self, host: str, release: str, command: Sequence[str]) -> str:
        self._call("after", host, " ".join([release, *command]))
        return "warmed\n"

    def mark(self, mark: str, host: str, pools: Sequence[ServerPool]) -> Sequence[str]:
        self._call(mark, host, " ".join(pool.name for pool in pools))
        with self._lock:
            (self.drained.add if mark == "drain" else self.drained.discard)(host)
            self.least = min(self.least, len(self.serving()))
        return self.silent

    def prefer(self, host: str, seconds: int) -> None:
        self._call("prefer", host, str(seconds))
        self.preferred = host if seconds else ""

    def down(self) -> list[str]:
        return [host for host, state in self.nodes.items() if (host, state.current) in self.bad]

    def serving(self) -> set[str]:
        servers = {host for host, state in self.nodes.items() if state.has_pools}
        return servers - set(self.down()) - self.drained

    def balancers(self) -> dict[str, Statistics]:
        if self.dead:
            raise Killed
        servers = [host for host, state in self.nodes.items() if state.has_pools]
        lbs = [lb for lb in ("lb1", "lb2") if lb not in self.silent]
        for host, state in self.nodes.items():
            self.asked_again[host] += 10 * ((host, state.current) in self.crashing)
        return balancers(
            servers, down=self.down(), drained=sorted(self.drained), lbs=lbs, pools=self.pools,
            asked_again=self.asked_again,
        )  # fmt: skip

    def sessions(self, host: str, pools: Sequence[ServerPool]) -> int:
        self._call("sessions", host, " ".join(pool.name for pool in pools))
        counts = self.left.get(host, [])
        return counts.pop(0) if counts else 0

    def start(self, host: str, release: str) -> None:
        self._call("start", host, release)
        self.nodes[host] = replace(self.nodes[host], consistent=False)  # it runs beside the current release

    def switch(self, host: str, target: Target, later: Sequence[str] = (), *, drained: bool = False) -> str:
        self._call("switch", host, " ".join([target.id, *later]))
        if target.reverts_settings:
            self.reverted.append(host)
        if drained:
            self.without_sessions.append(host)
        state = self.nodes[host]
        previous = state.current if state.current != target.id else state.previous
        self.nodes[host] = replace(state, current=target.id, previous=previous, consistent=not later)
        return f"serving {target.id}\n"

    def probe(self, host: str, release: str) -> list[str]:
        self._call("probe", host)
        current = self.nodes[host].current
        if current != release:
            return [f"served by {current}"]
        return ["/ returned 500"] if (host, current) in self.wrong else []

    verify_release = probe

    def smoke_test(self, host: str, pool: ServerPool, count: int) -> list[Request]:
        self._call("smoke_test", host)
        is_flaky = (host, self.nodes[host].current) in self.flaky
        statuses = [500 if is_flaky and number % 4 == 3 else 200 for number in range(count)]
        return [Request(0.0, "", pool.name, host, status, 20.0, False) for status in statuses]

    def prune(self, hosts: Sequence[str], keep: int, spare: Sequence[str]) -> Mapping[str, str | Error]:
        results: dict[str, str | Error] = {}
        for host in hosts:
            try:
                self._call("prune", host, f"{keep} {' '.join(spare)}")
                results[host] = f"removed {'a' * 12}\n"
            except FailedError as error:
                results[host] = error
        return results

    def releases(self) -> set[str | None]:
        return {state.current for state in self.nodes.values()}
