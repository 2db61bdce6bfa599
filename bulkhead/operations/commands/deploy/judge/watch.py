"""Follows the traffic during a deploy, from the load balancers' logs and counters."""

from __future__ import annotations

import contextlib
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from bulkhead.cluster.traffic import Request, Second, per_second, unix_now
from bulkhead.operations.commands.deploy.judge.verdict import Bounds, Verdict, judge
from bulkhead.operations.tiers.app_servers.pools import Balancers, ServerPool

READ_SECONDS = 1.0
KEPT_REQUESTS = 500_000  # about 100 MB; above that the oldest are dropped
RATE_SECONDS = 5.0
IDLE_REQUESTS_PER_SECOND = 0.3
LATEST = 20_000  # only this many requests are searched for recent ones

# Failed requests that HAProxy retried on another server, by load balancer, pool and server. Users do not
# notice them, and the log lists such a request under the server that finally responded.
Retries = Mapping[tuple[str, str, str], int]


def count_retries(balancers: Balancers, pools: Sequence[ServerPool]) -> Retries:
    """Returns the retry counters, which reset when a load balancer starts or reloads."""
    return {
        (balancer, pool.name, name): server.asked_again
        for balancer, statistics in balancers.items()
        for pool in pools
        for name, server in statistics.backend(pool.backend).items()
    }


def retries_between(first: Retries, last: Retries) -> Counter[tuple[str, str]]:
    """Returns the retries by pool and server, from the load balancers that responded both times."""
    counts: Counter[tuple[str, str]] = Counter()
    for (balancer, pool, server), now in last.items():
        before = first.get((balancer, pool, server), now)
        # A smaller number: the load balancer was reloaded, which reset its counter.
        counts[pool, server] += now - before if now >= before else now
    return counts


class Source(Protocol):
    def read(self) -> list[Request]: ...


@dataclass(frozen=True)
class ServicePeriod:
    """The period in which a server ran a release."""

    host: str
    since: float  # unix_now()
    until: float


def _owner(pool: str) -> str:
    """The name of the additional application that has the pool, or ""."""
    return pool.rpartition(".")[0]


class TrafficWatch:
    """Reads the logs once a second at most, however many threads use it."""

    def __init__(self, source: Source | None, pools: Sequence[ServerPool]) -> None:
        self._source = source
        self._pools = [pool.name for pool in pools]
        self._http_pools = [pool.name for pool in pools if pool.paths]
        self._owner = _owner(pools[0].name) if pools else ""
        self._reading = threading.Lock()
        self._read_at = 0.0
        self._requests: list[Request] = []
        self._started = time.monotonic()

    def poll(self) -> Sequence[Request]:
        """Returns all requests so far."""
        with self._reading:
            if self._source is not None and time.monotonic() - self._read_at >= READ_SECONDS:
                own = (request for request in self._source.read() if _owner(request.pool) == self._owner)
                self._requests = [*self._requests, *own][-KEPT_REQUESTS:]
                self._read_at = time.monotonic()
            return self._requests

    def unanswered(self, host: str, since: float) -> dict[str, bool]:
        """Returns the pools in which this server has sent no response since `since` (unix_now()), and whether
        each pool has any traffic. Errors count as responses here; the verdict judges them."""
        latest = [request for request in self.poll()[-LATEST:] if request.at > since - RATE_SECONDS]
        answered = {
            request.pool
            for request in latest
            if request.server == host and request.at > since and request.status > 0
        }
        requested = {request.pool for request in latest}
        return {pool: pool in requested for pool in self._http_pools if pool not in answered}

    def rates(self) -> dict[str, float]:
        """Returns each pool's requests per second since the deploy started."""
        counts = Counter(request.pool for request in self.poll())
        return {pool: counts[pool] / (time.monotonic() - self._started) for pool in self._pools}

    def idle_pools(self) -> list[str]:
        """Returns the pools that have no traffic, or only as little as an uptime monitor sends."""
        return [pool for pool, rate in self.rates().items() if rate <= IDLE_REQUESTS_PER_SECOND]

    def verdicts(
        self,
        back: Mapping[str, float],
        judged: Collection[str],
        began: float,
        bounds: Bounds,
        spared: Counter[tuple[str, str]],
    ) -> dict[str, Verdict]:
        """For each pool, compares the judged servers since their undrain with the servers that are not yet
        switched, or else with the traffic before `began`. `back`: when each switched server was undrained.
        `spared`: retried requests."""
        requests = self.poll()
        judged = frozenset(judged)  # looked up for each of many requests
        since = min((back[host] for host in judged), default=0.0)
        verdicts = {}
        for pool in self._pools:
            in_pool = [request for request in requests if request.pool == pool and request.server]
            new = [
                request
                for request in in_pool
                if request.server in judged and request.at > back[request.server]
            ]
            rest = [request for request in in_pool if request.server not in back and request.at > since]
            retried = sum(spared[pool, host] for host in judged)
            retried_by_rest = sum(
                count for (name, host), count in spared.items() if name == pool and host not in back
            )
            earlier = [request for request in in_pool if request.at < began]
            baseline = rest or earlier
            # Steering leaves the other servers too few requests to compare latencies.
            if len(rest) < bounds.least_requests and not any(request.failed for request in rest + earlier):
                baseline = rest + earlier
            verdict = judge(new, baseline, bounds, (retried, retried_by_rest))
            verdicts[pool] = replace(verdict, requests=len(new))
        return verdicts

    def lost(self, spans: Collection[ServicePeriod]) -> tuple[int, int]:
        """Returns the failed and the total number of requests to these servers in these periods."""
        periods: dict[str, list[ServicePeriod]] = {}
        for period in spans:
            periods.setdefault(period.host, []).append(period)
        requests = [
            request
            for request in self.poll()
            if any(period.since < request.at <= period.until for period in periods.get(request.server, ()))
        ]
        return sum(request.failed for request in requests), len(requests)

    @contextlib.contextmanager
    def followed(self, report: Callable[[float, int], None]) -> Iterator[None]:
        """Calls `report` every few seconds with the current requests per second and the total errors."""
        stopped = threading.Event()

        def follow() -> None:
            while not stopped.wait(RATE_SECONDS):
                requests = self.poll()
                since = unix_now() - RATE_SECONDS
                latest = sum(request.at > since for request in requests[-LATEST:])
                report(latest / RATE_SECONDS, sum(request.failed for request in requests))

        thread = threading.Thread(target=follow, daemon=True)
        if self._source is not None:
            thread.start()
        try:
            yield
        finally:
            stopped.set()
            if self._source is not None:
                thread.join()

    def seconds(self) -> list[Second]:
        return per_second(self.poll())
