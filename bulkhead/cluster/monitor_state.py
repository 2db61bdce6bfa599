"""What a monitor reports to `bulkhead status` (node/monitors/probe.py)."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from bulkhead.cluster import silences
from bulkhead.terminal.text import printable

Target = tuple[str, str]  # host and job


@dataclass(frozen=True)
class Prometheus:
    configured_seconds: float  # since it last loaded its configuration
    reload_succeeded: bool
    targets: frozenset[Target]
    down: Mapping[Target, str]  # for five minutes, with the last error
    failing_rules: bool
    failing_receivers: frozenset[str]  # the last attempt of this monitor's Alertmanager failed
    recent_failures: frozenset[str] = frozenset()  # the receivers with a failure in the last 3 min
    alerts: frozenset[tuple[str, str]] = frozenset()  # name and additional application, of a few alerts


@dataclass(frozen=True)
class Alertmanager:
    uptime_seconds: float
    members: int  # of its cluster, including itself
    receivers: frozenset[str]
    has_heartbeat: bool  # the alert that always fires has arrived from a Prometheus
    silences: tuple[silences.Silence, ...]


def parse_prometheus(report: Mapping[str, Any]) -> Prometheus:
    errors = {(host, job): error for host, job, error in report["targets"]}
    down = [(labels.get("host"), labels["job"]) for labels in report["down"]]
    return Prometheus(
        configured_seconds=_age(report, report["runtime"]["lastConfigTime"]),
        reload_succeeded=report["runtime"]["reloadConfigSuccess"],
        targets=frozenset(errors),
        down={target: printable(errors[target]) for target in down if errors.get(target)},
        failing_rules=bool(report["failing_rules"]),
        failing_receivers=frozenset(labels["receiver_name"] for labels in report["failing_receivers"]),
        recent_failures=frozenset(labels["receiver_name"] for labels in report.get("recent_failures", ())),
        alerts=frozenset(
            (labels["alertname"], labels.get("application", "")) for labels in report.get("alerts", ())
        ),
    )


def parse_alertmanager(report: Mapping[str, Any]) -> Alertmanager:
    return Alertmanager(
        uptime_seconds=_age(report, report["started"]),
        members=max(1, len(report["cluster"].get("peers") or ())),
        receivers=frozenset(receiver["name"] for receiver in report["receivers"]),
        has_heartbeat=bool(report["heartbeats"]),
        silences=silences.parse(report["silences"]),
    )


def _age(report: Mapping[str, Any], timestamp: str) -> float:
    """By the monitor's own clock."""
    return float(report["now"]) - datetime.fromisoformat(timestamp).timestamp()
