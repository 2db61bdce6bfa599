"""The part of `bulkhead status` for pools whose requests wait, because every thread is busy.

The request queue logs each request that waited or was slow (role gunicorn). Only if requests wait, this probe
reads the duration and the paths from that log.
"""

import csv
import json
import pathlib
import time
from typing import Any

from bulkhead.node.load_balancers.haproxy_socket import send_command
from bulkhead.node.processes import capture

QUEUE = "queue:"  # prefix of the request queue's back ends
QUEUE_SOCKET = pathlib.Path("/run/request-queue/admin.sock")
BURST_SECONDS = 0.3  # shorter waits are normal
RECENT_SECONDS = 600
PAUSE_SECONDS = 30  # a gap this long between waiting requests ends a busy period
SLOWEST = 3
MOVING_SECONDS = 2
SHORT_WAIT_MILLISECONDS = 250


def busy(_settings: dict[str, Any]) -> dict[str, dict[str, Any]]:
    """By pool: requests that wait, for how many seconds there were some, and [path, requests, mean seconds]
    of those that took most of the threads' time."""
    suffix = _settings.get("suffix", "")
    socket = pathlib.Path(f"{QUEUE_SOCKET.parent}{suffix}", QUEUE_SOCKET.name)
    if not socket.exists() or not waiting(socket):
        return {}
    time.sleep(BURST_SECONDS)  # a burst is over by the second check
    queued = waiting(socket)
    lines = slow_requests(suffix) if queued else []
    return {
        pool: {"waiting": count, "seconds": busy_for(pool, lines), "slowest": slowest(pool, lines)}
        for pool, count in queued.items()
        if not is_moving(pool, lines)
    }


def is_moving(pool: str, lines: list[dict[str, Any]]) -> bool:
    """Whether the requests of the last seconds got a thread so soon that users notice nothing."""
    since = time.time() - MOVING_SECONDS
    waits = [line["queue"] for line in lines if line["pool"] == QUEUE + pool and line["at"] >= since]
    return bool(waits) and all(0 <= wait < SHORT_WAIT_MILLISECONDS for wait in waits) and any(waits)


def waiting(socket: pathlib.Path = QUEUE_SOCKET) -> dict[str, int]:
    statistics = send_command(str(socket), "show stat", 1)
    rows = csv.DictReader(statistics.removeprefix("# ").splitlines())
    counts = {row["pxname"]: int(row["qcur"]) for row in rows if row["svname"] == "BACKEND"}
    return {
        name.removeprefix(QUEUE): count for name, count in counts.items() if count and name.startswith(QUEUE)
    }


def slow_requests(suffix: str = "") -> list[dict[str, Any]]:
    """The latest first."""
    since = f"--since=@{time.time() - RECENT_SECONDS:.0f}"
    command = [
        "journalctl",
        "--quiet",
        "--namespace=+requests",
        f"--unit=request-queue{suffix}",
        "--output=cat",
        "--reverse",
        "--lines=5000",
        since,
    ]
    output = capture(command, timeout=2, check=True).stdout
    return [json.loads(line) for line in output.splitlines() if line.startswith('{"pool"')]


def busy_for(pool: str, lines: list[dict[str, Any]]) -> float:
    busy_since = now = time.time()
    for line in lines:
        if line["pool"] == QUEUE + pool and line["queue"] > 0:
            if busy_since - line["at"] > PAUSE_SECONDS:
                break
            busy_since = min(busy_since, line["at"])
    return now - busy_since


def slowest(pool: str, lines: list[dict[str, Any]]) -> list[list[Any]]:
    times: dict[str, list[float]] = {}
    for line in lines:
        if line["pool"] == QUEUE + pool and line["answer"] > 0:
            times.setdefault(line["path"], []).append(line["answer"] / 1000)
    worst = sorted(times, key=lambda path: -sum(times[path]))[:SLOWEST]
    return [[path, len(times[path]), sum(times[path]) / len(times[path])] for path in worst]
