"""Sums slow requests by path, for `bulkhead status` and the dashboard."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import unquote

from bulkhead.node.load_balancers import request_log

SLOW_MILLISECONDS = 500


def totals_of(event: dict[str, Any]) -> dict[str, int]:
    """What a request adds to its path; nothing unless it was slow.

    The wait for a thread is left out: in a busy pool, it would blame the paths that suffer from another.
    """
    milliseconds = round(request_log.server_latency(event)) - max(0, event["milliseconds_queue"])
    if milliseconds < SLOW_MILLISECONDS:
        return {}
    if event["event"] != "request" or event.get("reason") == "queue_timeout":
        return {}
    totals = {"requests": 1, "milliseconds": milliseconds}
    if event.get("queries", -1) >= 0:
        totals.update(counted=1, queries=event["queries"], query_milliseconds=event["milliseconds_queries"])
    return totals


def without_ids(path: str) -> str:
    """`/orders/*/` for `/orders/1042/`. A name with one digit, such as `v2` or `oauth2`, is no ID."""
    return "/".join(
        "*" if segment.isdigit() or sum(map(str.isdigit, unquote(segment))) > 1 else segment
        for segment in path.split("/")
    )


def slowest(parts: Iterable[Mapping[str, Mapping[str, int]]], count: int) -> dict[str, Counter[str]]:
    """Adds up the totals of each path, and returns the paths with the most time first."""
    paths: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for part in parts:
        for path, totals in part.items():
            paths[path].update(totals)
    return dict(sorted(paths.items(), key=lambda item: -item[1]["milliseconds"])[:count])
