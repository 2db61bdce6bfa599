"""Counts Celery's tasks. Workers send one datagram for each, so the counters outlive processes and releases.

The receiver is part of bulkhead-metrics.service. It does not trust the datagrams: the application sends them.
"""

from __future__ import annotations

import contextlib
import functools
import json
import re
import shutil
import socket
import threading
from collections import Counter, defaultdict
from pathlib import Path

from bulkhead.node.exposition import Histogram, header, sample
from bulkhead.node.instance import SUFFIX

SOCKET = Path(f"/run/bulkhead-metrics{SUFFIX}/tasks.sock")
OUTCOMES = ("succeeded", "failed", "retried")
WAIT_BOUNDS = (0.1, 0.5, 1, 5, 15, 60, 300, 900, 3600)
MAX_TASKS = 500  # further names are counted as "other"
MAX_QUEUES = 100
MAX_SECONDS = 1e8
NAME = re.compile(r"[ -~]{1,200}")


def send(queue: str, task: str, outcome: str, run_seconds: float, wait_seconds: float | None) -> None:
    """Never blocks or fails. Without monitors, nothing listens."""
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        message = json.dumps([queue, task, outcome, run_seconds, wait_seconds]).encode()
        sender.sendto(message, socket.MSG_DONTWAIT, str(SOCKET))


class Totals:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._outcomes: Counter[tuple[str, str, str]] = Counter()
        self._run_seconds: dict[tuple[str, str], float] = {}
        self._waits: defaultdict[str, Histogram] = defaultdict(lambda: Histogram(WAIT_BOUNDS))

    def add(self, datagram: bytes) -> None:
        """Ignores a malformed datagram."""
        with contextlib.suppress(TypeError, ValueError, RecursionError), self._lock:
            queue, task, outcome, run, wait = json.loads(datagram)
            valid = outcome in OUTCOMES and all(0 <= seconds < MAX_SECONDS for seconds in (run, wait or 0))
            has_room = queue in self._waits or len(self._waits) < MAX_QUEUES
            if not (valid and has_room and NAME.fullmatch(queue)):
                return
            is_new = (queue, task) not in self._run_seconds
            if is_new and (len(self._run_seconds) >= MAX_TASKS or not NAME.fullmatch(task)):
                task = "other"
            waits = self._waits[queue]
            if wait is not None:
                waits.observe(wait)
            self._outcomes[queue, task, outcome] += 1
            self._run_seconds[queue, task] = self._run_seconds.get((queue, task), 0.0) + run

    def text(self) -> str:
        with self._lock:
            lines = [header("bulkhead_tasks_total", "counter", "Finished tasks.")]
            for queue, task in self._run_seconds:
                for outcome in OUTCOMES:
                    count = self._outcomes[queue, task, outcome]
                    lines.append(
                        sample("bulkhead_tasks_total", count, queue=queue, task=task, outcome=outcome)
                    )
            lines.append(header("bulkhead_task_run_seconds_total", "counter", "Run time of tasks."))
            for (queue, task), seconds in self._run_seconds.items():
                lines.append(sample("bulkhead_task_run_seconds_total", seconds, queue=queue, task=task))
            lines.append(
                header("bulkhead_task_wait_seconds", "histogram", "From publishing or ETA to start.")
            )
            for queue, waits in self._waits.items():
                lines += waits.samples("bulkhead_task_wait_seconds", queue=queue)
            return "".join(lines)


@functools.cache
def _listen(group: str | None) -> Totals:
    totals = Totals()
    receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    SOCKET.unlink(missing_ok=True)
    receiver.bind(str(SOCKET))
    SOCKET.chmod(0o660)
    if group:
        shutil.chown(SOCKET, group=group)

    def receive() -> None:
        while True:
            totals.add(receiver.recv(1024))

    threading.Thread(target=receive, name="tasks", daemon=True).start()
    return totals


def exposition(group: str | None = None) -> str:
    """The metrics of this host's workers since the first call. Members of `group` may report tasks."""
    return _listen(group).text()
