"""The scenarios' HTTP traffic.

`Load` sends numbered reads, writes, jobs and uploads, and counts those that fail or get lost. `visitors` do
not wait for each other, so that a held request hides no later failure.
"""

from __future__ import annotations

import itertools
import math
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field

from bulkhead.config import inventory
from bulkhead.node.waiting import poll_until
from tests.scenario import LONG, wait_until
from tests.sequence.site import PATIENT_SECONDS, Site

PAUSE_SECONDS = 0.5
UPLOAD_PAUSE_SECONDS = 3
RECOVERY_SECONDS = 300
RUNNING_SECONDS = 5  # a job that was sent this close to a crash may have been running
PATHS = {"reads": "/", "rows": "/rows/{}", "jobs": "/jobs/{}", "uploads": "/files/{}"}
# docs/dead-host.md: at a live host, only requests that are sent this soon after a failure may fail.
FAILING_SECONDS = 10
VISITORS_RECOVERY_SECONDS = 180
STEADY_SECONDS = 5

Client = Callable[[], str]  # sends a request, and returns the cause of its failure or ""


@dataclass(frozen=True)
class Request:
    kind: str
    number: int
    sent: float
    failure: str  # its cause
    seconds: float  # until the response

    @property
    def succeeded(self) -> bool:
        return not self.failure

    def __str__(self) -> str:
        return f"{time.strftime('%T', time.gmtime(self.sent))} {self.kind}: {self.failure}"


@dataclass
class Counts:
    requests: int = 0
    failed: list[Request] = field(default_factory=list)
    rows: int = 0  # acknowledged
    lost_rows: int = 0
    jobs: int = 0  # confirmed
    lost_jobs: int = 0
    interrupted_jobs: int = 0
    uploads: int = 0
    lost_uploads: int = 0
    slowest_seconds: float = 0

    def __str__(self) -> str:
        failures = "".join(f"\n  {request}" for request in self.failed[:20])
        return (
            f"{len(self.failed)} of {self.requests} requests failed; {self.lost_rows} of {self.rows} rows, "
            f"{self.lost_jobs} of {self.jobs} jobs and {self.lost_uploads} of {self.uploads} uploads "
            f"were lost; {self.interrupted_jobs} running jobs were interrupted. "
            f"The slowest request took {self.slowest_seconds:.1f} s.{failures}"
        )


class Load:
    def __init__(self, site: Site, pause_seconds: float = PAUSE_SECONDS) -> None:
        self._site = site
        self._pauses = dict.fromkeys(("reads", "rows", "jobs"), pause_seconds)
        if site.has_uploads and LONG:  # `make test` has its own test of uploads, and little time
            self._pauses["uploads"] = UPLOAD_PAUSE_SECONDS
        self._requests: list[Request] = []
        self._crashed_at = 0.0

    def note_crash(self) -> None:
        """With Celery's defaults, a task that is running now is not repeated if it fails."""
        self._crashed_at = time.time()

    @contextmanager
    def running(self) -> Iterator[Load]:
        stop = threading.Event()
        with ThreadPoolExecutor(len(PATHS)) as pool:
            clients = [pool.submit(self._send, kind, stop) for kind in self._pauses]
            try:
                yield self
            finally:
                stop.set()
                for client in clients:
                    client.result()

    def _send(self, kind: str, stop: threading.Event) -> None:
        numbers = itertools.count(int(time.time()) * 1000)  # above those of earlier runs
        for number, address in zip(numbers, itertools.cycle(self._site.addresses)):
            sent = time.time()
            method = "GET" if kind == "reads" else "POST"
            _, failure = self._site.attempt(method, PATHS[kind].format(number), address)
            self._requests.append(Request(kind, number, sent, failure, time.time() - sent))
            if stop.wait(self._pauses[kind]):
                return

    def sent(self, kind: str) -> set[int]:
        return {request.number for request in self._requests if request.kind == kind}

    def _has_file(self, number: int) -> bool:
        """Tries every address, because a host may be dead."""
        path = PATHS["uploads"].format(number)
        return any(
            self._site.request("GET", path, address) == {"intact": True} for address in self._site.addresses
        )

    def wait_until_steady(self) -> None:
        """Waits until the requests of every kind have succeeded for five seconds, from now on."""
        started = time.time()

        def is_steady(kind: str) -> bool:
            recent = [
                request for request in self._requests if request.kind == kind and request.sent > started
            ]
            count = math.ceil(STEADY_SECONDS / self._pauses[kind])
            return len(recent) >= count and all(request.succeeded for request in recent[-count:])

        wait_until(lambda: all(map(is_steady, self._pauses)), RECOVERY_SECONDS, "the site serves again")

    @contextmanager
    def counted(self, title: str) -> Iterator[Counts]:
        """Counts the requests sent during the block. Fails if anything acknowledged so far is lost."""
        counts, started = Counts(), time.time()
        yield counts
        seconds = time.time() - started
        self.wait_until_steady()
        everything = list(self._requests)
        expected = {
            kind: {
                sign * request.number for request in everything if request.kind == kind and request.succeeded
            }
            for kind, sign in (("rows", 1), ("jobs", -1))
        }
        running = expected["jobs"] & {
            -request.number
            for request in everything
            if request.kind == "jobs" and abs(request.sent - self._crashed_at) < RUNNING_SECONDS
        }
        expected["jobs"] -= running
        stored = poll_until(
            lambda: set(self._site.request("GET", "/rows", self._site.addresses[0]) or ()),
            lambda numbers: numbers >= expected["rows"] | expected["jobs"],
            seconds=RECOVERY_SECONDS,
            poll_seconds=2,
        )
        requests = [request for request in everything if request.sent >= started]
        counts.requests = len(requests)
        counts.failed = [request for request in requests if not request.succeeded]
        counts.slowest_seconds = max(request.seconds for request in requests)
        counts.rows, counts.jobs, counts.uploads = (
            sum(request.kind == kind and request.succeeded for request in requests)
            for kind in ("rows", "jobs", "uploads")
        )
        counts.lost_rows, counts.lost_jobs = len(expected["rows"] - stored), len(expected["jobs"] - stored)
        counts.interrupted_jobs = len(running - stored)
        counts.lost_uploads = sum(
            not self._has_file(request.number)
            for request in everything
            if request.kind == "uploads" and request.succeeded
        )
        print(f"\n{title} ({seconds:.0f} s): {counts}")
        assert (counts.lost_rows, counts.lost_jobs, counts.lost_uploads) == (0, 0, 0), f"{title}: {counts}"


@dataclass
class Visit:
    kind: str
    sent: float  # seconds since the visitors started
    seconds: float | None = None  # until the response
    failure: str = ""


class Visits(list[Visit]):
    def __init__(self) -> None:
        self.started = time.monotonic()

    def elapsed(self) -> float:
        return time.monotonic() - self.started

    def failed(self, after: float = 0) -> list[Visit]:
        return [visit for visit in self if visit.failure and visit.sent > after]

    def wait_until_steady(self) -> None:
        """Waits until no request is held, and the recent ones have succeeded."""
        earliest = max(self.elapsed(), FAILING_SECONDS) + STEADY_SECONDS

        def is_steady() -> bool:
            now = self.elapsed()
            is_held = any(visit.seconds is None and visit.sent < now - 2 for visit in self)
            return now > earliest and not is_held and not self.failed(now - STEADY_SECONDS)

        wait_until(is_steady, VISITORS_RECOVERY_SECONDS, "the site serves again")

    def summary(self) -> Iterator[str]:
        for kind in dict.fromkeys(visit.kind for visit in self):
            own = [visit for visit in self if visit.kind == kind]
            failures = [f"{visit.sent:.0f} s ({visit.failure[:3]})" for visit in own if visit.failure]
            wait = max((visit.seconds or 0 for visit in own if not visit.failure), default=0)
            yield f"{kind}: waited up to {wait:.0f} s; {len(failures)} of {len(own)} failed {failures or ''}"


@contextmanager
def visitors(title: str, clients: Mapping[str, Client], pause_seconds: float = 1) -> Iterator[Visits]:
    """Each client sends a request after every pause, during the block and until the site is steady."""
    visits, stop = Visits(), threading.Event()

    def send(kind: str) -> None:
        visits.append(visit := Visit(kind, visits.elapsed()))
        visit.failure = clients[kind]()
        visit.seconds = visits.elapsed() - visit.sent

    def schedule() -> None:
        for kind in itertools.cycle(clients):
            pool.submit(send, kind)
            if stop.wait(pause_seconds / len(clients)):
                return

    pool = ThreadPoolExecutor(len(clients) * PATIENT_SECONDS)
    pool.submit(schedule)
    try:
        yield visits
        visits.wait_until_steady()
    finally:
        stop.set()
        pool.shutdown()
        print(f"\n{title}", *visits.summary(), sep="\n  ")


def clients_at(hosts: Sequence[str]) -> dict[str, Client]:
    """Clients of the ordinary project, which alternate between these hosts."""
    cluster = inventory.load()
    site = Site(cluster)
    site.response_seconds = PATIENT_SECONDS

    def client(method: str, path: str) -> Client:
        addresses = itertools.cycle(cluster.host(host).address for host in hosts)
        return lambda: site.attempt(method, path, next(addresses))[1]

    return {
        "reads": client("GET", "/"),
        "writes": client("POST", "/rows/0"),
        "jobs": client("POST", "/jobs/0"),
    }
