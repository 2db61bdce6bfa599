"""Reads the results of clients' requests from the load balancers' log (docs/haproxy-log.md). HAProxy's
counters are no alternative, because each reload resets them.

The clocks of load balancers and this machine may differ by minutes. So each response includes the load
balancer's time, and requests are converted to unix_now() of this machine.
"""

from __future__ import annotations

import json
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error
from bulkhead.node.load_balancers.request_log import is_loss

LIMIT_LINES = 100_000  # per load balancer and reading; the next reading continues there
READ_SECONDS = 30.0  # longer than the program's own limit
# Pause before an unresponsive load balancer is retried, because each request costs its full timeout.
RETRY_SECONDS = 15.0
# Start of the program. With the monotonic clock it gives Unix time that clock corrections do not change.
_STARTED = time.time() - time.monotonic()


def unix_now() -> float:
    """Unix time of this machine, without jumps."""
    return _STARTED + time.monotonic()


@dataclass(frozen=True, slots=True)  # slots: an operation keeps hundreds of thousands
class Request:
    """A finished request, or a finished connection to a TCP pool."""

    at: float  # of its end, by unix_now()
    balancer: str
    pool: str
    server: str  # host, or "" if none was chosen
    status: int  # -1: no response, or a TCP connection
    milliseconds: float  # until the first byte, or until a TCP connection was established
    lost: bool  # cut off, but not by the client

    @property
    def failed(self) -> bool:
        return self.lost or self.status >= 500


@dataclass(frozen=True)
class Second:
    """Requests of one second, pool and server."""

    at: int
    pool: str
    server: str
    requests: int
    errors: int
    p99_ms: float


class Traffic:
    """Reads the requests since start()."""

    def __init__(self, inventory: Inventory, connections: Connections) -> None:
        self._hosts = inventory.hosts("load_balancers")
        self._connections = connections
        self._cursors: dict[str, str] = {}
        self._ahead: dict[str, float] = {}  # seconds that a load balancer's clock is ahead of unix_now()
        self._started = unix_now()
        self._retry_at: dict[str, float] = {}
        self.truncated = False  # the last reading reached its limit; the next one continues there
        self.silent: tuple[str, ...] = ()  # load balancers that did not respond to the last read

    def start(self) -> None:
        """Remembers the current position in each load balancer's log."""
        self._started = unix_now()
        self._cursors.clear()
        self._retry_at.clear()
        self._poll(0)

    def read(self) -> list[Request]:
        """Requests finished since the last read, by time. Those of an unresponsive load balancer follow when
        it responds again."""
        requests = [request for batch in self._poll(LIMIT_LINES) for request in batch]
        return sorted(requests, key=lambda request: request.at)

    def _poll(self, limit: int) -> list[list[Request]]:
        due = [host for host in self._hosts if self._retry_at.get(host.name, 0.0) <= time.monotonic()]
        responses = self._connections.map_hosts(
            due, lambda host: self._query(host, limit), timeout_seconds=READ_SECONDS
        )
        self.truncated = False
        batches = []
        for name, response in responses.items():
            if isinstance(response, Error):
                self._retry_at[name] = time.monotonic() + RETRY_SECONDS
                continue
            self._retry_at.pop(name, None)
            self._cursors[name] = response["cursor"]
            self.truncated = self.truncated or response["truncated"]
            batches.append([request_of(name, line, self._ahead[name]) for line in response["lines"]])
        self.silent = tuple(host.name for host in self._hosts if host.name in self._retry_at)
        return batches

    def _query(self, host: Host, limit: int) -> dict[str, Any]:
        requested_at = unix_now()
        query = {
            "cursor": self._cursors.get(host.name, ""),
            "ago": requested_at - self._started,
            "limit": limit,
        }
        probe = Probe("haproxy_log")
        response: dict[str, Any] = json.loads(
            self._connections.run(
                host,
                probe.command(json.dumps(query)),
                input="{}",
                shown="read HAProxy's log in the journal",
                timeout_seconds=READ_SECONDS,
            ).stdout
        )
        # The load balancer read its clock between request and response, which bounds the offset. The old
        # offset is kept if it is within these bounds: fast responses give the best one, and clock corrections
        # are followed.
        lowest, highest = response["now"] - unix_now(), response["now"] - requested_at
        self._ahead[host.name] = min(max(self._ahead.get(host.name, lowest), lowest), highest)
        return response


def request_of(balancer: str, line: Sequence[Any], ahead: float) -> Request:
    at, pool, server, status, milliseconds, termination = line
    # Interned, because the same few names repeat in every line.
    names = sys.intern(pool), sys.intern(server)
    return Request(at - ahead, balancer, *names, status, milliseconds, is_loss(termination))


def per_second(requests: Iterable[Request]) -> list[Second]:
    """Groups requests by second, pool and server."""
    groups: defaultdict[tuple[int, str, str], list[Request]] = defaultdict(list)
    for request in requests:
        groups[int(request.at), request.pool, request.server].append(request)
    return [
        Second(
            *key,
            requests=len(group),
            errors=sum(request.failed for request in group),
            p99_ms=percentile([request.milliseconds for request in group], 99),
        )
        for key, group in sorted(groups.items())
    ]


def percentile(values: Iterable[float], percent: int) -> float:
    """The smallest value that `percent` of all values do not exceed; 0 without values."""
    ordered = sorted(values)
    if not ordered:
        return 0.0
    rank = -(-percent * len(ordered) // 100)  # rounds up
    return ordered[max(0, rank - 1)]
