"""What `bulkhead status` reads on a monitor."""

from __future__ import annotations

import json
import time
import urllib.parse
from typing import Any

from bulkhead.node.probing import Settings, fetch, fetch_json, output


def prometheus(settings: Settings) -> dict[str, Any]:
    """Its targets, and what keeps it from alerting (bulkhead/cluster/monitor_state.py)."""

    def api(path: str) -> Any:
        text = fetch(settings, 9090, f"/api/v1/{path}")
        if not text.startswith(b"{"):
            raise RuntimeError("it is starting, and replaying its write-ahead log")
        return json.loads(text)["data"]

    def series(query: str) -> list[dict[str, str]]:
        return [row["metric"] for row in api(f"query?query={urllib.parse.quote(query)}")["result"]]

    own = f'instance=~"[[]?{settings["node_address"]}]?:909[03]"'
    return {
        "now": time.time(),
        "runtime": api("status/runtimeinfo"),
        "targets": [
            (target["labels"].get("host"), target["labels"]["job"], target["lastError"])
            for target in api("targets?state=active")["activeTargets"]
        ],
        "down": series("max_over_time(up[5m]) == 0 and up offset 5m"),
        # Only a monitor remembers what these need.
        "alerts": series('ALERTS{alertname=~"FrontPageMissing|ClusterWasDown"}'),
        "failing_rules": series(f"increase(prometheus_rule_evaluation_failures_total{{{own}}}[1m]) > 1"),
        "failing_receivers": series(failing_receivers_query(own)),
        "recent_failures": series(f"increase(alertmanager_notifications_failed_total{{{own}}}[3m]) > 0"),
    }


def failing_receivers_query(selector: str) -> str:
    """PromQL for the receivers whose last request within a day failed.

    increase() misses the requests before the first scrape of a new receiver, so the totals count too.
    """
    failed = f"alertmanager_notification_requests_failed_total{{{selector}}}"
    total = f"alertmanager_notification_requests_total{{{selector}}}"
    last_failure = f"max_over_time(timestamp(increase({failed}[1m]) > 0)[1d:15s])"
    last_success = f"max_over_time(timestamp(increase({total}[1m]) > increase({failed}[1m]))[1d:15s])"
    return (
        f"(({last_failure} unless {last_success} >= {last_failure}) or ({total} > 0 and {total} == {failed}))"
        f" unless ({total} > 0 and {failed} == 0)"
    )


def alertmanager(settings: Settings) -> dict[str, Any]:
    status = fetch_json(settings, 9093, "/api/v2/status")
    return {
        "now": time.time(),
        "started": status["uptime"],
        "cluster": status["cluster"],
        "receivers": fetch_json(settings, 9093, "/api/v2/receivers"),
        "heartbeats": len(fetch_json(settings, 9093, "/api/v2/alerts?filter=alertname%3DHeartbeat")),
        "silences": fetch_json(settings, 9093, "/api/v2/silences"),
    }


def uploads_journal(_settings: Settings) -> bool:
    """The upload keeps its connection open, and this probe's own login has just given it entries to send."""
    return bool(
        output("ss", "--no-header", "--tcp", "--numeric", "state", "established", "dport", "19532").strip()
    )
