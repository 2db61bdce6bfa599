"""Clients' requests of the last minutes, from the load balancers' meters (node/load_balancers/)."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.config.problem import listed
from bulkhead.node.load_balancers.traffic_window import MIN_FAILURES, WINDOW_SECONDS
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.units import duration
from bulkhead.terminal.text import printable

MAX_FAILED_SHARE = 0.02
SHOWN_PATHS = 3


@dataclass(frozen=True)
class FailingPath:
    path: str  # with its method
    status: int  # of the last failure; -1: no response
    failed: int
    seconds_ago: int
    ongoing: bool  # it is not known to work again
    broken: bool  # most of its requests fail


@dataclass(frozen=True)
class PoolTraffic:
    pool: str
    requests: int
    per_second: float
    failed: int
    median_ms: int | None
    p95_ms: int | None
    p99_ms: int | None
    paths: tuple[FailingPath, ...]
    hint: str  # the command that shows why requests failed


def traffic(audit: Audit) -> tuple[PoolTraffic, ...]:
    nodes = audit.reached("load_balancers")
    summaries = [node.traffic for node in nodes if node.traffic is not None]
    if unmetered := [
        node for node in nodes if "traffic" in node.unknown and not node.outdated and not node.late
    ]:
        hosts = [node.host for node in unmetered]
        message = f"the traffic of {listed(hosts)} is unknown: {unmetered[0].unknown.get('traffic', UNKNOWN)}"
        audit.report(Code.traffic_unknown, hosts, message, audit.converge("load_balancers"))
    pools = audit.pools if summaries else ()
    return tuple(
        _pool(audit, pool, [by_pool[pool] for by_pool in summaries if pool in by_pool]) for pool in pools
    )


def _pool(audit: Audit, pool: str, summaries: Sequence[Mapping[str, Any]]) -> PoolTraffic:
    latencies: Counter[int] = Counter()
    for summary in summaries:
        latencies.update(dict(summary["latencies"]))
    requests, failed = sum(latencies.values()), sum(summary["failed"] for summary in summaries)
    paths = _merged([FailingPath(**path) for summary in summaries for path in summary["paths"]])
    hint = f"bulkhead logs --errors --pool {pool}" if failed else ""
    ongoing = sum(summary["ongoing"] for summary in summaries)
    period = f"in the last {duration(WINDOW_SECONDS)}"
    if any(
        other.code == Code.pool_down.name and pool in other.subject.split(",") for other in audit.findings
    ):
        pass  # that is the cause
    elif ongoing >= MIN_FAILURES and ongoing > MAX_FAILED_SHARE * requests:
        message = f"pool {pool}: {failed} of {requests} requests failed {period}: {_listed(paths)}"
        audit.report(Code.pool_errors, pool, message, hint)
    elif broken := [path for path in paths if path.broken]:
        message = f"pool {pool}: most requests for these paths failed {period}: {_listed(broken)}"
        audit.report(Code.path_failing, pool, message, hint)
    median, p95, p99 = (_percentile(latencies, percent) for percent in (50, 95, 99))
    per_second = round(requests / WINDOW_SECONDS, 2)
    return PoolTraffic(pool, requests, per_second, failed, median, p95, p99, paths[:SHOWN_PATHS], hint)


def _merged(paths: Sequence[FailingPath]) -> tuple[FailingPath, ...]:
    """One entry for each path of all load balancers, the worst first."""
    merged: dict[str, FailingPath] = {}
    for path in sorted(paths, key=lambda path: path.seconds_ago):
        latest = merged.get(path.path) or replace(path, path=printable(path.path), failed=0)
        merged[path.path] = replace(
            latest, failed=latest.failed + path.failed, broken=latest.broken or path.broken
        )
    return tuple(sorted(merged.values(), key=lambda path: (not path.broken, not path.ongoing, -path.failed)))


def outcome(path: FailingPath) -> str:
    return f"status {path.status}" if path.status >= 500 else "cut off"


def _listed(paths: Sequence[FailingPath]) -> str:
    return ", ".join(f"{path.path} ({path.failed} times, {outcome(path)})" for path in paths[:SHOWN_PATHS])


def _percentile(latencies: Counter[int], percent: int) -> int | None:
    remaining = sum(latencies.values()) * percent / 100
    for milliseconds, count in sorted(latencies.items()):
        remaining -= count
        if remaining <= 0:
            return milliseconds
    return None
