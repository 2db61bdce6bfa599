"""Reads the outcomes of requests from the load balancers' log (docs/haproxy-log.md), and those of tasks from
the workers' journals. HAProxy's counters are no alternative, because each reload resets them.

The clocks of hosts and this machine may differ by minutes. So each response includes the host's time, and
outcomes are converted to unix_now() of this machine.
"""

import json
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error
from bulkhead.node.application.error_log import OUTCOMES
from bulkhead.node.load_balancers.request_log import IDENTIFIER, is_loss

LIMIT_LINES = 100_000  # per host and reading; the next reading continues there
HISTORY_LINES = 5000  # per host
READ_SECONDS = 30.0  # longer than the program's own limit
# Pause before an unresponsive host is retried, because each request costs its full timeout.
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

    @property
    def started(self) -> float:
        return self.at - self.milliseconds / 1000


@dataclass(frozen=True, slots=True)
class Task:
    """A finished run of a Celery task."""

    at: float  # of its end, by unix_now()
    host: str
    name: str
    release: str
    failed: bool  # it raised an unexpected exception, even if it is retried
    seconds: float


@dataclass(frozen=True)
class Second:
    """Requests of one second, pool and server."""

    at: int
    pool: str
    server: str
    requests: int
    errors: int
    p99_ms: float


class Journals[Outcome: (Request, Task)]:
    """Reads the outcomes since start() from the journals of some hosts."""

    def __init__(
        self,
        hosts: Sequence[Host],
        connections: Connections,
        identifier: str,
        parse: Callable[[str, Sequence[Any], float], Outcome],
    ) -> None:
        self._hosts, self._connections, self._identifier = hosts, connections, identifier
        self._parse: Callable[[str, Sequence[Any], float], Outcome] = parse
        self._cursors: dict[str, str] = {}
        self._ahead: dict[str, float] = {}  # seconds that a host's clock is ahead of unix_now()
        self._started = unix_now()
        self._retry_at: dict[str, float] = {}
        self.covered = self._started  # from this time on, every outcome is read
        self.truncated = False  # the last reading reached its limit; the next one continues there
        self.silent: tuple[str, ...] = ()  # hosts that did not respond to the last read

    def start(self, history: float = 0, failures_since: float | None = None) -> list[Outcome]:
        """Returns the outcomes of the last `history` seconds, up to a limit, and earlier failed requests."""
        self._started = unix_now()
        self.covered = self._started - history
        ago = self._started - (failures_since or self._started)
        return self._poll(lambda _host: {"history": history, "ago": ago, "limit": HISTORY_LINES})

    def read(self) -> list[Outcome]:
        """Returns those since the last read. An unresponsive host's follow when it responds again."""
        ago = unix_now() - self._started
        return self._poll(
            lambda host: {"cursor": self._cursors.get(host, ""), "ago": ago, "limit": LIMIT_LINES}
        )

    def _poll(self, query: Callable[[str], dict[str, Any]]) -> list[Outcome]:
        due = [host for host in self._hosts if self._retry_at.get(host.name, 0.0) <= time.monotonic()]
        responses = self._connections.map_hosts(
            due, lambda host: self._query(host, query(host.name)), timeout_seconds=READ_SECONDS
        )
        self.truncated = False
        outcomes: list[Outcome] = []
        for name, response in responses.items():
            if isinstance(response, Error):
                self._retry_at[name] = time.monotonic() + RETRY_SECONDS
                continue
            self._retry_at.pop(name, None)
            self._cursors[name] = response["cursor"]
            self.truncated = self.truncated or response["truncated"]
            self.covered = max(self.covered, response.get("covered", 0) - self._ahead[name])
            lines = response["lines"] + response.get("failures", [])
            outcomes += [self._parse(name, line, self._ahead[name]) for line in lines]
        self.silent = tuple(host.name for host in self._hosts if host.name in self._retry_at)
        return sorted(outcomes, key=lambda outcome: outcome.at)

    def _query(self, host: Host, query: dict[str, Any]) -> dict[str, Any]:
        requested_at = unix_now()
        response: dict[str, Any] = json.loads(
            self._connections.run(
                host,
                Probe("outcomes").command(json.dumps({"identifier": self._identifier, **query})),
                input="{}",
                shown=f"read {self._identifier} in the journal",
                timeout_seconds=READ_SECONDS,
            ).stdout
        )
        # The host read its clock between request and response, which bounds the offset. The old offset is
        # kept if it is within these bounds: fast responses give the best one, and clock corrections are
        # followed.
        lowest, highest = response["now"] - unix_now(), response["now"] - requested_at
        self._ahead[host.name] = min(max(self._ahead.get(host.name, lowest), lowest), highest)
        return response


class Traffic(Journals[Request]):
    """The requests to the pools of all applications."""

    def __init__(self, inventory: Inventory, connections: Connections) -> None:
        super().__init__(inventory.hosts("load_balancers"), connections, IDENTIFIER, request_of)


class TaskRuns(Journals[Task]):
    """The tasks of the application with this suffix."""

    def __init__(self, hosts: Sequence[Host], connections: Connections, suffix: str) -> None:
        super().__init__(
            hosts,
            connections,
            OUTCOMES + suffix,
            lambda host, line, ahead: Task(line[0] - ahead, host, *line[1:]),
        )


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
