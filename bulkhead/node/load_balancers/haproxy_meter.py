"""haproxy-meter POOL=SERVER,... ...: summarises HAProxy's log for `bulkhead status` and Prometheus.

HAProxy's own counters have no histograms or paths, and every reload resets them.
"""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.exposition import Histogram, header, sample
from bulkhead.node.files import replace
from bulkhead.node.load_balancers import request_log, slow_paths
from bulkhead.node.load_balancers.traffic_window import WINDOW_SECONDS, Window

SUMMARY = Path("/run/haproxy-meter/summary.json")
METRICS = Path("/var/lib/prometheus/node-exporter/bulkhead-requests.prom")
SUMMARY_SECONDS = 1
METRICS_EVERY = 5  # summaries
BOUNDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)
CLASSES = ("2xx", "3xx", "4xx", "5xx", "other")
MAX_PATH_CHARACTERS = 200
# Gauges, because counters by path would grow without limit. Each has a key of the totals, and its divisor.
SLOW_PATH_METRICS = {
    "bulkhead_slow_path_requests": ("requests", 1, "Slow requests of the last 5 minutes."),
    "bulkhead_slow_path_seconds": ("milliseconds", 1000, "Their time, without the wait for a thread."),
    "bulkhead_slow_path_counted_requests": ("counted", 1, "Those whose queries were counted."),
    "bulkhead_slow_path_queries": ("queries", 1, "Their database queries."),
    "bulkhead_slow_path_query_seconds": ("query_milliseconds", 1000, "The time of those queries."),
}


class Counters:
    """One pool's totals. Series start at 0, or rate() would miss the first burst."""

    def __init__(self, servers: Iterable[str] = ()) -> None:
        self.requests: Counter[tuple[str, str]] = Counter()  # by server and class of status
        self.failed = dict.fromkeys(("", *servers), 0)  # by server
        self.durations = Histogram(BOUNDS)
        self.queue_seconds = 0.0


class Meter:
    def __init__(self, pools: Mapping[str, Iterable[str]], started: float) -> None:
        self._started = started
        self._windows = defaultdict(Window, {pool: Window() for pool in pools})
        self._counters = defaultdict(Counters, {pool: Counters(servers) for pool, servers in pools.items()})

    def add(self, at: float, event: dict[str, Any]) -> None:
        """Events from before the start only fill the window: Prometheus has counted them."""
        if not (pool := request_log.pool_of(event)):
            return
        status, failed = event.get("status", -1), request_log.has_failed(event)
        milliseconds = request_log.latency(event)
        path = f"{event['method']} {event['path']}" if event["event"] == "request" else "connections"
        self._windows[pool].add(at, path[:MAX_PATH_CHARACTERS], status, milliseconds, failed=failed)
        if totals := slow_paths.totals_of(event):
            self._windows[pool].add_slow(slow_paths.without_ids(path)[:MAX_PATH_CHARACTERS], totals)
        if at >= self._started:
            counters, server = self._counters[pool], request_log.server_of(event)
            counters.requests[server, f"{status // 100}xx" if 200 <= status < 600 else "other"] += 1
            counters.failed[server] = counters.failed.get(server, 0) + failed
            counters.durations.observe(milliseconds / 1000)
            counters.queue_seconds += max(0, event["milliseconds_queue"]) / 1000

    def summary(self, now: float) -> dict[str, Any]:
        return {"at": now, "pools": {pool: window.summary(now) for pool, window in self._windows.items()}}

    def metrics(self, summary: dict[str, Any]) -> Iterator[str]:
        pools = self._counters.items()
        yield header(name := "bulkhead_requests_total", "counter", "Finished requests and TCP connections.")
        for pool, counters in pools:
            for server in counters.failed:
                for kind in CLASSES:
                    labels = {"pool": pool, "server": server, "class": kind}
                    yield sample(name, counters.requests[server, kind], **labels)
        yield header(name := "bulkhead_requests_failed_total", "counter", "Responses of 5xx, or none.")
        for pool, counters in pools:
            for server, count in counters.failed.items():
                yield sample(name, count, pool=pool, server=server)
        yield header(name := "bulkhead_request_duration_seconds", "histogram", "Time to the first byte.")
        for pool, counters in pools:
            yield from counters.durations.samples(name, pool=pool)
        yield header(name := "bulkhead_request_queue_seconds_total", "counter", "Time waited for a thread.")
        for pool, counters in pools:
            yield sample(name, counters.queue_seconds, pool=pool)
        yield header(name := "bulkhead_failing_paths", "gauge", "Paths for which most requests fail.")
        for pool, traffic in summary["pools"].items():
            yield sample(name, sum(path["broken"] for path in traffic["paths"]), pool=pool)
        for name, (key, divisor, description) in SLOW_PATH_METRICS.items():
            yield header(name, "gauge", description)
            for pool, traffic in summary["pools"].items():
                for path, totals in traffic["slow"].items():
                    yield sample(name, totals[key] / divisor, pool=pool, path=path)
        yield header(name := "bulkhead_traffic_meter_timestamp_seconds", "gauge", "When this was written.")
        yield sample(name, summary["at"])


def events(lines: Iterable[str]) -> Iterator[tuple[float, dict[str, Any]]]:
    """Times and events from the output of `journalctl --output=short-unix`."""
    for line in lines:
        prefix, _, message = line.partition(": ")
        if event := request_log.parse(message):
            yield float(prefix.split()[0]), event


def main(arguments: list[str]) -> int:
    pools = {pool: servers.split(",") for pool, _, servers in (text.partition("=") for text in arguments)}
    started = time.time()
    meter, lock = Meter(pools, started), threading.Lock()
    command = [
        *("journalctl", "--quiet", "--all", "--follow", "--no-tail", "--output=short-unix"),
        f"--namespace=+{request_log.NAMESPACE}",
        f"--identifier={request_log.IDENTIFIER}",
        f"--since=@{started - WINDOW_SECONDS:.0f}",
    ]
    journal = subprocess.Popen(command, stdout=subprocess.PIPE, encoding="utf-8", errors="replace")

    def read() -> None:
        for at, event in events(journal.stdout or ()):
            with lock, contextlib.suppress(KeyError, TypeError):  # a log format that an operator has changed
                meter.add(at, event)

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    rounds = 0
    while reader.is_alive():
        with lock:
            summary = meter.summary(time.time())
            metrics = "" if rounds % METRICS_EVERY else "".join(meter.metrics(summary))
        replace(SUMMARY, json.dumps(summary), mode=0o600)  # paths can contain tokens
        if metrics:
            with contextlib.suppress(OSError):  # on a full disk, the timestamp in the file shows its age
                replace(METRICS, metrics, mode=0o640, group="prometheus")
        rounds += 1
        reader.join(SUMMARY_SECONDS)
    print("journalctl has exited", file=sys.stderr)
    return 1
