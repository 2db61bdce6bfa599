"""Visitors who do not wait for each other, so that a held request hides no later failure."""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import cycle
from threading import Event

from bulkhead.config import inventory
from tests.scenario import wait_until
from tests.sequence.site import PATIENT_SECONDS, Site

# docs/dead-host.md: at a live host, only requests that are sent this soon after a failure may fail.
FAILING_SECONDS = 10
RECOVERY_SECONDS = 180
STEADY_SECONDS = 5

Client = Callable[[], str]  # sends a request, and returns the cause of its failure or ""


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

        wait_until(is_steady, RECOVERY_SECONDS, "the site serves again")

    def summary(self) -> Iterator[str]:
        for kind in dict.fromkeys(visit.kind for visit in self):
            own = [visit for visit in self if visit.kind == kind]
            failures = [f"{visit.sent:.0f} s ({visit.failure[:3]})" for visit in own if visit.failure]
            wait = max((visit.seconds or 0 for visit in own if not visit.failure), default=0)
            yield f"{kind}: waited up to {wait:.0f} s; {len(failures)} of {len(own)} failed {failures or ''}"


@contextmanager
def visitors(title: str, clients: Mapping[str, Client]) -> Iterator[Visits]:
    """Each client sends a request every second, during the block and until the site is steady."""
    visits, stop = Visits(), Event()

    def send(kind: str) -> None:
        visits.append(visit := Visit(kind, visits.elapsed()))
        visit.failure = clients[kind]()
        visit.seconds = visits.elapsed() - visit.sent

    def schedule() -> None:
        for kind in cycle(clients):
            pool.submit(send, kind)
            if stop.wait(1 / len(clients)):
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
        addresses = cycle(cluster.host(host).address for host in hosts)
        return lambda: site.attempt(method, path, next(addresses))[1]

    return {
        "reads": client("GET", "/"),
        "writes": client("POST", "/rows/0"),
        "jobs": client("POST", "/jobs/0"),
    }
