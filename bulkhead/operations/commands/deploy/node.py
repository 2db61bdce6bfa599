"""Switches one host to another release: drain, wait for its sessions, switch, undrain, verify."""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar

from bulkhead.cluster.haproxy import Server
from bulkhead.cluster.traffic import unix_now
from bulkhead.cluster.waiting import poll_until
from bulkhead.errors import FATAL, FailedError, HostError
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.app_servers.drain import (
    POLL_SECONDS,
    wait_for_sessions,
    wait_for_state,
)
from bulkhead.operations.tiers.app_servers.pools import Mark, ServerPool, drained_in, may_drain
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.hosts import AppNode, Target

T = TypeVar("T")


def in_parallel(act: Callable[[T], None], arguments: Sequence[T]) -> None:
    """Waits for all calls, then raises the most serious error."""
    with ThreadPoolExecutor(max_workers=max(1, len(arguments))) as executor:
        # The ledger is found by a context variable, which threads do not inherit.
        calls = [executor.submit(contextvars.copy_context().run, act, argument) for argument in arguments]
    errors = [error for call in calls if (error := call.exception()) is not None]
    # Other errors take precedence over a stop, whose cleanup must not run once the lock is lost.
    for error in sorted(errors, key=lambda error: isinstance(error, StoppedError)):
        raise error


class Reporter(Protocol):
    """Receives each change of a host's state, for the ledger, the screen and the timeline."""

    def __call__(self, host: str, state: str, **fields: Any) -> None: ...


@dataclass(frozen=True)
class NodeFailure:
    """Why a host failed. `serves`: it is back in its pools, with its previous release."""

    host: str
    reason: str
    serves: bool


@dataclass(frozen=True)
class Exposure:
    """From `since` on, the server handles users' requests with this release."""

    host: str
    release: str
    since: float  # unix_now()


class Switcher:
    """Switches hosts. Thread-safe."""

    def __init__(
        self,
        cluster: DeployCluster,
        report: Reporter,
        stopping: threading.Event,
        unanswered: Callable[[str, float], Mapping[str, bool]],
        *,
        answered_seconds: float,
    ) -> None:
        self._cluster = cluster
        self._report = report
        self._stopping = stopping
        self._unanswered = unanswered  # TrafficWatch.unanswered
        self._answered_seconds = answered_seconds  # wait for users' requests this long, then send probes
        self._drain_lock = threading.Lock()
        self.on_undrain: Callable[[str, str], None] = lambda _host, _release: None
        self.exposures: list[Exposure] = []
        self.left_drained: set[str] = set()
        self.left_on: dict[str, set[str]] = {}  # load balancer -> servers that it may still have drained
        self._marks: set[Mark] = set()  # all that this operation has set
        self._missed_drain: dict[str, set[str]] = {}  # server -> load balancers that missed its drain

    def switch(
        self,
        node: AppNode,
        target: Target,
        *,
        held: bool,
        later: tuple[str, ...] = (),
        stoppable: bool = True,
    ) -> None:
        """Raises HostError if it fails, and StoppedError if it was stopped before anything was switched."""
        host = node.host
        drained = node.has_pools and not held and self._drain(host)
        sessions_ended = False
        try:
            if drained:
                self._cluster.start(host, target.id)  # the release loads while the sessions finish
                pools = [pool for pool in self._cluster.pools if pool.ends_with_release]
                sessions_ended = self.wait_sessions(host, pools, stoppable=stoppable)
            self._report(host, "switching", release=target.id)
            unused = sessions_ended and not self._missed_drain[host]
            output = self._cluster.switch(host, target, later, drained=unused)
            self._report(host, "switched", release=target.id, said=_last_line(output))
        except StoppedError:
            self._undrain(host)
            if before := node.kept(node.current):
                self._cluster.switch(host, before)  # stops the new release, which was started beside it
            self._report(host, "back", release=node.current)
            raise
        if node.has_pools and held:
            return
        if node.has_pools:
            self._return_to_service(host, target.id)
        self._report(host, "back", release=target.id)

    def _drain(self, host: str) -> bool:
        """Returns False if too few other servers are up. The host is then switched in place."""
        with self._drain_lock:
            if not may_drain(host, self._cluster.pools, self._cluster.balancers()):
                self._report(host, "swapping")
                return False
            self.left_drained.add(host)
            names = [pool.name for pool in self._cluster.pools]
            self._marks |= {(host, name) for name in names}
            self._report(host, "draining", pools=names)
            self._missed_drain[host] = set(self._cluster.mark("drain", host, self._cluster.pools))
        self._report(host, "drained")
        return True

    def wait_sessions(self, host: str, pools: Sequence[ServerPool], *, stoppable: bool = True) -> bool:
        def report(state: str, sessions: int) -> None:
            self._report(host, state, sessions=sessions)

        return wait_for_sessions(self._cluster, host, pools, report, self._stopping if stoppable else None)

    def _return_to_service(self, host: str, release: str) -> None:
        """Undrains the server, then waits until every load balancer routes to it and it responds."""
        if not self._cluster.has_balancers:
            return
        pools = self._cluster.pools
        self.wait(host, "up", lambda server: server.health in ("up", "unchecked", "going down"), pools)
        since = unix_now()
        # Before the undrain, so that errors count against this release from the first request.
        self.exposures.append(Exposure(host, release, since))
        self._undrain(host)
        self.on_undrain(host, release)
        self.wait(host, "in service", lambda server: server.serving, pools)
        unanswered = poll_until(
            lambda: self._unanswered(host, since),
            lambda pools: not any(pools.values()),
            seconds=self._answered_seconds,
            poll_seconds=POLL_SECONDS,
        )
        if unanswered:
            self._require_probes(host, release)

    def _undrain(self, host: str, pools: Sequence[ServerPool] | None = None) -> None:
        missed = set(self._cluster.mark("ready", host, self._cluster.pools if pools is None else pools))
        with self._drain_lock:
            for hosts in self.left_on.values():
                hosts.discard(host)
            for lb in missed - self._missed_drain.get(host, set()):
                self.left_on.setdefault(lb, set()).add(host)
        self.left_drained.discard(host)

    def sweep(self, own: Collection[Mark]) -> None:
        """Undrains servers on load balancers that missed the undrain. `own`: marks of the interrupted
        operation that this one continues. Operators' drains are kept."""
        marks = drained_in(self._cluster.balancers(), self._cluster.pools) & (self._marks | set(own))
        for host in sorted({host for host, _ in marks} - self.left_drained):
            try:
                self._undrain(host, [pool for pool in self._cluster.pools if (host, pool.name) in marks])
            except FATAL:
                raise
            except FailedError:
                self.left_drained.add(host)  # the final message names it
        if self.left_on:
            for name, statistics in self._cluster.balancers().items():
                drained = {host for host, _ in drained_in({name: statistics}, self._cluster.pools)}
                self.left_on[name] = self.left_on.get(name, set()) & drained

    def _require_probes(self, host: str, release: str) -> None:
        if problems := self._cluster.probe(host, release):
            raise HostError(host, "it is up, but failed the probes: " + "; ".join(problems))

    def wait(
        self, host: str, state: str, condition: Callable[[Server], bool], pools: Sequence[ServerPool]
    ) -> None:
        wait_for_state(self._cluster, host, state, condition, pools)

    # --- after a failure -----------------------------------------------------------------------------------

    def restore(self, node: AppNode, before: Target | None, error: FailedError, *, held: bool) -> NodeFailure:
        """Switches the host back to its previous release, and returns it to its pools."""
        host = node.host
        reason = error.reason
        # Without `before`, the same release was deployed again: the host has not changed.
        release = before.id if before is not None else node.current
        returns_with = release if node.has_pools and not held else None
        serves = before is not None or returns_with is not None
        try:
            if before is not None:
                self._cluster.switch(host, before)
            if returns_with is not None:
                self._return_to_service(host, returns_with)
        except FATAL:
            raise
        except FailedError as rollback_error:
            self._report(host, "failed", said=reason, serves=False)
            return NodeFailure(
                host,
                f"{reason}\n  its rollback also failed: {rollback_error.reason}",
                serves=False,
            )
        self._report(host, "failed", said=reason, release=release if serves else None, serves=serves)
        return NodeFailure(host, reason, serves=serves)


def _last_line(output: str) -> str:
    lines = output.strip().splitlines()
    return lines[-1] if lines else ""
