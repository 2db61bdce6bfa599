"""Draws the sections of the screen for traffic and pools."""

from collections.abc import Iterable

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from bulkhead.node.load_balancers.slow_paths import SLOW_MILLISECONDS
from bulkhead.status.pools import IN_SERVICE, Pool
from bulkhead.status.tier import Section
from bulkhead.status.tiers.app_servers.traffic import PoolTraffic, outcome
from bulkhead.status.units import duration
from bulkhead.status.widgets import BAD, GOOD, QUIET, SHOWN_ROWS, columns, styled
lazy from bulkhead.status.report import View


def _traffic(rows: tuple[PoolTraffic, ...]) -> RenderableType:
    table = columns("", "requests", "per second", "failed", "p50", "p95", "p99")
    below: list[RenderableType] = []
    shown = rows if len(rows) <= SHOWN_ROWS else [row for row in rows if row.requests]
    for row in shown:
        failed = styled(f"{row.failed} ({row.failed / row.requests:.1%})", BAD) if row.failed else "0"
        latencies = (_latency(value) for value in (row.median_ms, row.p95_ms, row.p99_ms))
        table.add_row(row.pool, str(row.requests), f"{row.per_second:.1f}", failed, *latencies)
        for path in row.paths:
            last = f"last {duration(path.seconds_ago)} ago ({outcome(path)})"
            below.append(styled(f"{path.path}: {path.failed} failed, {last}", "" if path.ongoing else QUIET))
        if row.hint:
            below.append(Text(f"  {row.hint}", style="cyan", no_wrap=True, overflow="ignore"))
    if len(shown) < len(rows):
        table.add_row(f"{len(rows) - len(shown)} others", "0")
    return Group(table, *below)


def _slow_paths(rows: list[PoolTraffic]) -> RenderableType:
    table = columns("", "", "slow requests", "mean", "queries", "query time")
    for row in rows:
        for path in row.slow_paths:
            queries = "" if path.queries is None else str(path.queries)
            means = (_latency(path.mean_ms), queries, _latency(path.queries_ms))
            table.add_row(row.pool, styled(path.path), str(path.requests), *means)
    return Group(table, styled(f"  bulkhead logs --slower-than {SLOW_MILLISECONDS}ms", "cyan"))


def _latency(milliseconds: int | None) -> str:
    if milliseconds is None:
        return ""
    return f"{milliseconds} ms" if milliseconds < 1000 else f"{milliseconds / 1000:g} s"


def _pools(view: View) -> RenderableType:
    if not view.pools:
        return styled("unknown: no load balancer reports its servers", BAD)
    balancers = [
        name
        for name in view.load_balancers
        if any(name in server.states for pool in view.pools for server in pool.servers)
    ]
    table = columns("", "", *(f"on {name}" for name in balancers), "sessions")
    for pool in view.pools:
        _pool(table, pool, balancers)
    return table


def _pool(table: Table, pool: Pool, balancers: list[str]) -> None:
    if not pool.backend.startswith("pool_"):
        _internal_pool(table, pool, balancers)
        return
    shown = pool.servers
    if len(shown) > SHOWN_ROWS:
        shown = tuple(server for server in pool.servers if not server.is_healthy)[:SHOWN_ROWS]
        rest = [server for server in pool.servers if server not in shown]
        table.add_row(
            pool.name,
            f"{len(rest)} servers",
            *(_counted(server.states.get(name, "?") for server in rest) for name in balancers),
            str(sum(server.sessions for server in rest)),
        )
    first = len(shown) == len(pool.servers)
    for server in shown:
        table.add_row(
            pool.name if first else "",
            server.name,
            *(_state(server.states.get(name, "?")) for name in balancers),
            str(server.sessions),
        )
        first = False


def _internal_pool(table: Table, pool: Pool, balancers: list[str]) -> None:
    """Shows only the servers that serve: the others are on standby."""
    style = GOOD if all(server.is_healthy for server in pool.servers) else BAD
    serving = [
        " ".join(server.name for server in pool.servers if server.states.get(balancer) in IN_SERVICE)
        or "none"
        for balancer in balancers
    ]
    sessions = sum(server.sessions for server in pool.servers)
    table.add_row(pool.name, "", *(styled(names, style) for names in serving), str(sessions))


def _counted(states: Iterable[str]) -> Text:
    counts: dict[str, int] = {}
    for state in states:
        counts[state] = counts.get(state, 0) + 1
    text = ", ".join(f"{count} {state}" for state, count in sorted(counts.items(), key=lambda pair: -pair[1]))
    return styled(text, GOOD if set(counts) <= {*IN_SERVICE, "standby"} else BAD)


def _state(state: str) -> Text:
    if state in ("drained", "going up", "going down", "maintenance"):
        return styled(state, "yellow")
    return styled(state, {"up": GOOD, "standby": QUIET}.get(state, BAD))


def sections(view: View) -> list[Section]:
    slow = [row for row in view.traffic if row.slow_paths]
    return [
        ("TRAFFIC, LAST 5 MIN", view.traffic, _traffic(view.traffic)),
        ("SLOWEST PATHS, LAST 5 MIN", slow, _slow_paths(slow)),
        ("POOLS", view.pools or view.load_balancers, _pools(view)),
    ]
