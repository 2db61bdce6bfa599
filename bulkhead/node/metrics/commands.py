"""metrics SETTINGS FILE: runs the collectors that SETTINGS enables, and keeps FILE up to date.

SETTINGS is JSON with the settings of each collector under its name, or null to disable it.
"""

from __future__ import annotations

import contextlib
import json
import random
import sys
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace
from bulkhead.node.instance import SUFFIX
from bulkhead.node.metrics import application, backups, hosts, operations, outage, queues, volumes
from bulkhead.node.metrics.gauges import Sample, gauge, render
from bulkhead.node.probing import LIMIT

ROUND_SECONDS = 15
WAIT_SECONDS = 3  # the result of a slower collector is written in the next round
HUNG_SECONDS = 40
PROBE_SECONDS = 10  # nobody waits for these probes, so a busy host gets more time than from `status`

# Returns samples, or rendered text.
Collect = Callable[[Any], Iterable[Sample] | str]


def available() -> dict[str, tuple[Collect, int]]:
    """Every collector, and the seconds between its runs."""
    return {
        "units": (hosts.units, 30),
        "boots": (outage.boots, 15),
        "certificates": (hosts.certificates, 60),
        "updates": (hosts.updates, 300),
        "acme": (hosts.acme, 60),
        "vips": (hosts.vips, 15),
        "own_address": (hosts.own_address, 60),
        "cache": (hosts.cache, 15),
        "object_store": (hosts.object_store, 30),
        "database_space": (hosts.database_space, 15),
        "disk_budget": (hosts.disk_budget, 15),
        "pools": (application.pools, 60),
        "endpoints": (application.endpoints, 15),
        "release": (application.release, 30),
        "logins": (application.logins, 60),
        "tasks": (application.tasks, 15),
        "operations": (operations.Ledger().collect, 15),
        "queue_limits": (queues.limits, 60),
        "queues": (queues.Queues().collect, 30),
        "volumes": (volumes.Volumes().collect, 60),
        "filer_pair": (volumes.pair, 15),
        "backups": (backups.database, 15),
        "backup_space": (backups.space, 60),
        "volume_backups": (backups.volumes, 30),
    }


class Collector:
    """Runs in a thread of its own, so that it can hang or fail without affecting the others."""

    def __init__(self, name: str, collect: Collect, interval_seconds: int, settings: Any) -> None:
        self.name = name
        self._collect, self._interval_seconds, self._settings = collect, interval_seconds, settings
        self._thread: threading.Thread | None = None
        self._started = 0.0
        self._text: str | None = None
        self._error = ""

    def start_if_due(self, now: float) -> None:
        # Rounds are not exactly ROUND_SECONDS apart.
        is_due = now - self._started > self._interval_seconds - ROUND_SECONDS / 2
        if self._thread is None or (is_due and not self._thread.is_alive()):
            self._started = now
            self._thread = threading.Thread(target=self._run, name=self.name, daemon=True)
            self._thread.start()

    def wait(self, deadline: float) -> None:
        if self._thread:
            self._thread.join(max(0.0, deadline - time.monotonic()))

    def text(self, now: float) -> str | None:
        """The last result. None after a failure or during a hang: old values would pass for current ones."""
        if self._thread and self._thread.is_alive() and now - self._started > HUNG_SECONDS:
            self._fail(f"no result after {HUNG_SECONDS} s")
        return self._text

    def _run(self) -> None:
        try:
            result = self._collect(self._settings)
            self._text, self._error = result if isinstance(result, str) else render(result), ""
        except Exception as error:
            self._fail(f"{type(error).__name__}: {error}")

    def _fail(self, error: str) -> None:
        if error != self._error:
            print(f"<4>collector {self.name} failed: {error}", file=sys.stderr, flush=True)
        self._text, self._error = None, error


def enabled(settings: Mapping[str, Any]) -> list[Collector]:
    return [
        Collector(name, collect, seconds, settings[name])
        for name, (collect, seconds) in available().items()
        if settings.get(name) is not None
    ]


def collect(collectors: Sequence[Collector], now: float) -> str:
    """Runs one round, and returns the file's text."""
    for collector in collectors:
        collector.start_if_due(now)
    deadline = time.monotonic() + WAIT_SECONDS
    for collector in collectors:
        collector.wait(deadline)
    texts = {collector.name: collector.text(now) for collector in collectors}
    health = [gauge("collector_up", text is not None, collector=name) for name, text in texts.items()]
    # The timestamp of an additional application would hide that the host's own service has stopped.
    own = render(health if SUFFIX else [*health, gauge("metrics_timestamp_seconds", round(time.time()))])
    return own + "".join(filter(None, texts.values()))


def publish(file: Path, text: str) -> None:
    try:
        replace(file, text)
    except OSError as error:
        print(f"<3>cannot write {file}: {error.strerror}", file=sys.stderr, flush=True)
        with contextlib.suppress(OSError):
            file.unlink()  # the node exporter would serve the old values forever


def main(arguments: list[str]) -> int:
    if len(arguments) != 2:
        print(__doc__, file=sys.stderr)
        return 2
    LIMIT.seconds = PROBE_SECONDS
    collectors = enabled(json.loads(Path(arguments[0]).read_text()))
    # A boot or a converge starts the services of all applications together. Their rounds must not coincide.
    seconds = random.uniform(0, ROUND_SECONDS)  # noqa: S311 - not a secret
    while True:
        started = time.monotonic()
        publish(Path(arguments[1]), collect(collectors, started))
        time.sleep(max(0.0, started + seconds - time.monotonic()))  # until the next round
        seconds = ROUND_SECONDS
