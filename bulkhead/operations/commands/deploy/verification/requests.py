"""An application's requests before and during a deploy, and the release that each one reached."""

import math
import threading
from collections import Counter
from collections.abc import Collection, Sequence

from bulkhead.cluster.traffic import Request, Traffic, unix_now
from bulkhead.terminal.text import plural

BASELINE_SECONDS = 60
RATE_SECONDS = 15  # rates are measured over at least this time
KEPT_REQUESTS = 500_000  # about 100 MB; above that the oldest are only counted
# Some requests are no reason to wait, because uptime monitors send as many.
IDLE_REQUESTS_PER_SECOND = 0.3


class RequestLog:
    """Thread-safe. Only read() and read_baseline() contact the load balancers."""

    def __init__(self, traffic: Traffic, pools: Collection[str], since: float, *, is_first: bool) -> None:
        self._traffic, self._pools, self._since = traffic, pools, since
        self._reading = threading.Lock()
        self._read_at = -math.inf
        self._counted_from = math.inf if is_first else since  # without a release, every request gets 503
        self._periods: dict[str, tuple[float, float]] = {}  # in which a server may have run the new release
        self._dropped: Counter[tuple[bool, bool]] = Counter()
        self._own = (0.0, 0.0)  # the period in which the deploy itself loaded pages
        self.requests: Sequence[Request] = ()
        self.baseline: Sequence[Request] = ()
        self.switched: dict[str, float] = {}  # from when a server certainly runs the new release

    def read_baseline(self, without: Collection[str]) -> None:
        self.requests = self._of_application(self._traffic.start(BASELINE_SECONDS, self._since))
        self.baseline = [
            request
            for request in self.requests
            if request.at >= self._traffic.covered and request.server and request.server not in without
        ]

    def ignore_in_rates(self, since: float) -> None:
        self._own = (since, unix_now() + 0.1)  # a request is logged just after its response

    def switch(self, hosts: Collection[str], since: float) -> None:
        if hosts:
            self._counted_from = min(self._counted_from, unix_now())
        self._periods |= dict.fromkeys(hosts, (since, math.inf))
        self.switched = self.switched | dict.fromkeys(hosts, unix_now())

    def switch_back(self, hosts: Collection[str]) -> None:
        self._periods |= {
            host: (self._periods[host][0], unix_now()) for host in hosts if host in self.switched
        }
        self.switched = {host: since for host, since in self.switched.items() if host not in hosts}

    def read(self, max_age: float = 0) -> Sequence[Request]:
        with self._reading:
            if unix_now() - self._read_at >= max_age:
                requests = [*self.requests, *self._of_application(self._traffic.read())]
                self._dropped += self._count(requests[:-KEPT_REQUESTS])
                self.requests, self._read_at = requests[-KEPT_REQUESTS:], unix_now()
            return self.requests

    def _of_application(self, requests: Sequence[Request]) -> list[Request]:
        return [request for request in requests if request.pool in self._pools]

    def on_new_release(self, pool: str) -> list[Request]:
        switched = self.switched
        return [
            request
            for request in self.requests
            if request.pool == pool and request.started > switched.get(request.server, math.inf)
        ]

    def rates(self) -> dict[str, float]:
        """Returns each pool's requests per second since the command started, or 0 if it is idle."""
        now, (first, last) = unix_now(), self._own
        rates = dict.fromkeys(self._pools, 0.0)
        for start in {self._since, min(self._since, now - RATE_SECONDS)}:
            since = max(start, self._traffic.covered)
            counts = Counter(r.pool for r in self.requests if r.at > since and not first <= r.at <= last)
            seconds = max(now - since - (last - first), 1.0)
            rates = {pool: max(rate, counts[pool] / seconds) for pool, rate in rates.items()}
        return {pool: rate if rate > IDLE_REQUESTS_PER_SECOND else 0.0 for pool, rate in rates.items()}

    def _is_new(self, request: Request) -> bool:
        since, until = self._periods.get(request.server, (0, 0))
        return since < request.at and request.started <= until

    def _count(self, requests: Sequence[Request]) -> Counter[tuple[bool, bool]]:
        """By whether they reached the new release, and whether they failed."""
        return Counter((self._is_new(r), r.failed) for r in requests if r.at > self._counted_from)

    def failures(self) -> int:
        """Returns the number of failed requests since the command started, on any release."""
        counts = self._dropped + self._count([request for request in self.requests if request.failed])
        return counts[True, True] + counts[False, True]

    def summary(self, release: str) -> str:
        counts, failures = self._dropped + self._count(self.requests), self.failures()
        reached = counts[True, True] + counts[True, False]
        line = (
            f"{plural(reached, 'request')} reached {release}" if reached else f"No requests reached {release}"
        )
        # A 404 is no failure, but this many would make "none failed" a lie.
        not_found = sum(request.status == 404 and self._is_new(request) for request in self.requests)
        has_many_404s = 4 * not_found > reached
        if has_many_404s:
            line += f", and {not_found} of them got 404"
        if failures:
            line += (
                f". {plural(failures, 'request')} failed since the command started, "
                f"{counts[True, True] or 'none'} of them on {release}"
            )
        elif reached and not has_many_404s:
            line += "; none failed"
        silent = self._traffic.silent
        return f"{line}. The log of {', '.join(silent)} is missing." if silent else f"{line}."
