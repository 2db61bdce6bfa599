"""Chooses the source of a host's missing layers. The controller uploads them once, and each host that has
the release serves others. A host that cannot fetch them gets an upload of its own."""

import contextlib
import threading
import time
from collections import Counter
from collections.abc import Collection, Iterator

DIRECT_BYTES = 5_000_000  # uploading this much in total is faster than waiting for another host
CLIENTS_PER_SOURCE = 3
ATTEMPTS = 2  # sources that a host tries; also the failures after which a source is no longer used
# Hosts wait for a source as long as a healthy transfer takes. Then the controller starts a second upload.
SOURCE_WAIT_SECONDS = 10.0
HEALTHY_BYTES_PER_SECOND = 5_000_000  # including the time to unpack them
WAIT_FACTOR = 4  # for each further upload: they share the uplink, which may be what is slow
POLL_SECONDS = 0.5


class Sources:
    """Thread-safe."""

    def __init__(self, host_count: int) -> None:
        self._host_count = host_count
        self._changed = threading.Condition()
        self._ready: list[str] = []  # hosts that have the release
        self._clients: Counter[str] = Counter()  # by source
        self._failures: Counter[str] = Counter()  # by source
        self._uploads: dict[str, float] = {}  # in progress, with time.monotonic() of their start
        self.uploaded: set[str] = set()
        self.fetched: set[str] = set()
        self.problems: list[str] = []

    @contextlib.contextmanager
    def staging(self, host: str) -> Iterator[None]:
        """The host becomes a source if the block succeeds."""
        try:
            yield
            with self._changed:
                self._ready.append(host)
        finally:
            with self._changed:
                self._uploads.pop(host, None)
                self._changed.notify_all()

    @contextlib.contextmanager
    def source(self, host: str, size: int, tried: Collection[str]) -> Iterator[str | None]:
        """Waits for a source with a free slot, and holds that. None: the controller must upload."""
        source = self._choose(host, size, tried)
        try:
            yield source
        finally:
            with self._changed:
                self._clients.subtract([source] if source else [])
                self._changed.notify_all()

    def _choose(self, host: str, size: int, tried: Collection[str]) -> str | None:
        wait_seconds = SOURCE_WAIT_SECONDS + size / HEALTHY_BYTES_PER_SECOND
        is_large = (self._host_count - 1) * size >= DIRECT_BYTES
        with self._changed:
            deadline = time.monotonic() + wait_seconds
            while is_large and len(tried) < ATTEMPTS and host not in self._uploads and not self._is_blocked():
                usable = [
                    name for name in self._ready if name not in tried and self._failures[name] < ATTEMPTS
                ]
                best = min(usable, key=lambda name: (self._failures[name], self._clients[name]), default=None)
                # If slow hosts hold all slots, the limit no longer applies.
                if best and (self._clients[best] < CLIENTS_PER_SOURCE or time.monotonic() > deadline):
                    self._clients[best] += 1
                    return best
                limit = wait_seconds * WAIT_FACTOR ** (len(self._uploads) - 1)
                if not best and all(time.monotonic() - since > limit for since in self._uploads.values()):
                    break
                self._changed.wait(POLL_SECONDS)
            self._uploads[host] = time.monotonic()
            self.uploaded.add(host)
            return None

    def _is_blocked(self) -> bool:
        """Two sources have failed and none has worked: probably a firewall without the port."""
        return not self.fetched and len(self.uploaded) >= ATTEMPTS and len(self.problems) >= 2 * ATTEMPTS

    def record(self, host: str, source: str, problem: str) -> None:
        """Notes the outcome of a fetch."""
        with self._changed:
            if problem:
                self._failures[source] += 1
                self.problems.append(f"{host} could not fetch from {source}: {problem}")
            else:
                self.fetched.add(host)
