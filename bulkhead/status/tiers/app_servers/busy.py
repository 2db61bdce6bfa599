"""Saturated pools: all threads are in use, and requests are queued."""

from collections.abc import Mapping

from bulkhead.cluster.busy import Busy
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.units import duration

SHOWN_PATHS = 3


def busy(audit: Audit) -> Mapping[str, Busy]:
    """Busy pools by name; adds one finding for each."""
    by_pool: dict[str, list[tuple[str, Busy]]] = {}
    for node in audit.reached("app_servers"):
        for pool, load in node.busy.items():
            by_pool.setdefault(pool, []).append((node.host, load))
    pools = {pool: _merged([load for _, load in reports]) for pool, reports in by_pool.items()}
    for pool, load in pools.items():
        paths = ", ".join(f"{path} ({seconds:.1f} s, {count} times)" for path, count, seconds in load.slowest)
        audit.report(
            Code.pool_saturated,
            pool,
            f"pool {pool} has been busy for {duration(round(load.seconds))}: all threads are in use, "
            f"{load.waiting} requests queued" + (f"; slowest: {paths}" if paths else ""),
            audit.journal(by_pool[pool][0][0], f"request-queue{audit.inventory.suffix}"),
        )
    return pools


def _merged(reports: list[Busy]) -> Busy:
    times: dict[str, tuple[int, float]] = {}
    for load in reports:
        for path, count, mean in load.slowest:
            previous = times.get(path, (0, 0.0))
            times[path] = (previous[0] + count, previous[1] + count * mean)
    worst = sorted(times.items(), key=lambda entry: -entry[1][1])[:SHOWN_PATHS]
    return Busy(
        waiting=sum(load.waiting for load in reports),
        seconds=max(load.seconds for load in reports),
        slowest=tuple((path, count, total / count) for path, (count, total) in worst),
    )
