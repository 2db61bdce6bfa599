"""Drains an application server through a mark on every load balancer (ADR 6), and waits for the effect."""

import operator
import re
import threading
import time
from collections.abc import Callable, Sequence
from itertools import product

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import Server
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Program
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FATAL, Error, HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.operations.skeleton.stop import StoppedError
from bulkhead.operations.tiers.app_servers.pools import (
    Balancers,
    ServerPool,
    all_pools,
    pools_of,
    read_balancers,
)

MARKS = Program("haproxy-marks")
MARK_TIMEOUT_SECONDS = 30
# HAProxy keeps idle connections for reuse. One that has been idle this long is not a session.
IDLE_MILLISECONDS = 2000
# Hosts that drain in parallel share one reading of the load balancers' statistics for this long.
SHARED_SECONDS = 1.0
UP_SECONDS = 60.0
POLL_SECONDS = 0.5
NO_BALANCER = "no load balancer responds"


class Pools(Remote):
    def __init__(
        self,
        inventory: Inventory,
        connections: Connections,
        actions: Actions,
        application: Application | None = None,
    ) -> None:
        super().__init__(inventory, connections, actions)
        self.pools = pools_of(application) if application else all_pools(inventory)
        self.has_balancers = bool(inventory.hosts("load_balancers"))
        self._statistics_lock = threading.Lock()
        self._balancers: Balancers = {}
        self._fresh_until = 0.0  # time.monotonic()

    def mark(self, mark: str, host: str, pools: Sequence[ServerPool]) -> Sequence[str]:
        """Sets the mark on every load balancer, and returns those that did not respond. One that is down
        copies the marks when it starts. One that only the controller cannot reach keeps its old marks."""
        names = [f"{pool.backend}/{host}" for pool in pools]
        results = self._connections.map_hosts(
            self._inventory.hosts("load_balancers"),
            lambda lb: MARKS.run(self._actions, lb, mark, *names, seconds=MARK_TIMEOUT_SECONDS),
        )
        # The next drain must see the state after this mark.
        with self._statistics_lock:
            self._fresh_until = 0.0
        failed = {name: result for name, result in results.items() if isinstance(result, Error)}
        for result in failed.values():
            if isinstance(result, FATAL):
                raise result
        if len(failed) == len(results):
            raise HostError(
                host,
                f"no load balancer accepted the mark `{mark}`:"
                + "".join(f"\n  {error.message}" for error in failed.values()),
            )
        return sorted(failed)

    def balancers(self) -> Balancers:
        """Returns their statistics, at most SHARED_SECONDS old and never older than the latest mark."""
        with self._statistics_lock:
            if time.monotonic() >= self._fresh_until:
                self._balancers = read_balancers(self._inventory, self._connections)[0]
                self._fresh_until = time.monotonic() + SHARED_SECONDS
            return self._balancers

    def sessions(self, host: str, pools: Sequence[ServerPool]) -> int:
        """Returns the larger of two counts of open sessions. The server's sockets include those of HAProxy
        processes from before a reload; the load balancers' count includes requests that await a response."""
        ports = " or ".join(f"sport = :{pool.port}" for pool in pools)
        sockets = self._read(host, f"ss -Htni state established '( {ports} )'", 15)
        sessions = sum(
            server.sessions
            for statistics in self.balancers().values()
            for pool in pools
            if (server := statistics.backend(pool.backend).get(host)) is not None
        )
        return max(active_sockets(sockets), sessions)


def wait_for_sessions(
    cluster: Pools,
    host: str,
    pools: Sequence[ServerPool],
    report: Callable[[str, int], None],
    stopping: threading.Event | None = None,
) -> bool:
    """Waits for the host's sessions, up to each pool's deadline, and returns whether all of them closed.

    `report` gets "waiting" or "deadline", and the number of sessions."""
    stopping = stopping or threading.Event()
    started = time.monotonic()
    reported = -1
    while True:
        waiting = [pool for pool in pools if time.monotonic() - started < pool.drain_seconds]
        sessions = cluster.sessions(host, pools)
        if sessions == 0:
            return True
        # Sessions of a pool whose deadline has passed do not delay the other pools.
        if not waiting or (len(waiting) < len(pools) and cluster.sessions(host, waiting) == 0):
            report("deadline", sessions)
            return False
        if sessions != reported:
            reported = sessions
            report("waiting", sessions)
        if stopping.wait(POLL_SECONDS):
            raise StoppedError


def wait_for_state(
    cluster: Pools, host: str, state: str, condition: Callable[[Server], bool], pools: Sequence[ServerPool]
) -> None:
    if reason := wait_for_states(cluster, [host], state, condition, pools).get(host):
        raise HostError(host, reason)


def wait_for_states(
    cluster: Pools,
    hosts: Sequence[str],
    state: str,
    condition: Callable[[Server], bool],
    pools: Sequence[ServerPool],
) -> dict[str, str]:
    """Waits until `condition` holds on every load balancer, and returns the reason for each host where it
    does not. Health checks continue on a drained server."""

    def problems() -> dict[str, list[str]]:
        balancers = cluster.balancers()
        by_host: dict[str, list[str]] = {} if balancers else {host: [NO_BALANCER] for host in hosts}
        for (lb, statistics), pool, host in product(balancers.items(), pools, hosts):
            if (server := statistics.backend(pool.backend).get(host)) is not None and not condition(server):
                report = f"{lb} reports {server.state} ({server.check}) in pool {pool.name}"
                by_host.setdefault(host, []).append(report)
        return by_host

    remaining = poll_until(problems, operator.not_, seconds=UP_SECONDS, poll_seconds=POLL_SECONDS)
    return {
        host: f"it was not {state} within {UP_SECONDS:g} s: {'; '.join(reports)}"
        for host, reports in remaining.items()
    }


def active_sockets(output: str) -> int:
    """Counts the sockets in use in the output of `ss -i`, which has one line for each socket and an indented
    line of details."""
    count = 0
    for line in output.splitlines():
        if not line[:1].isspace():
            count += 1
            continue
        # `ss` leaves out an age of 0.
        ages = [int(age) for age in re.findall(r"last(?:snd|rcv):(\d+)", line)]
        if len(ages) == 2 and min(ages) > IDLE_MILLISECONDS:
            count -= 1
    return count
