"""Renders the view for a terminal of 80 columns or more, or as plain text without a terminal."""

from __future__ import annotations

import time
from collections.abc import Iterable

from rich.console import Console, Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from bulkhead.node.postgres_backup.timelines import SEGMENT_BYTES
from bulkhead.status.addresses import Address
from bulkhead.status.background import Process, Timer
from bulkhead.status.backups import Backups
from bulkhead.status.brokers import RUNNING, Broker
from bulkhead.status.caches import Cache
from bulkhead.status.cloud import HEALTHY
from bulkhead.status.codes import NOTICE
from bulkhead.status.database import Database
from bulkhead.status.hosts import Releases
from bulkhead.status.judge import Finding
from bulkhead.status.pools import INTERNAL, Pool
from bulkhead.status.queues import Queue, abridged
from bulkhead.status.traffic import PoolTraffic, outcome
from bulkhead.status.units import byte_count, duration
from bulkhead.status.view import View
from bulkhead.status.volume_backups import VolumeBackups
from bulkhead.status.workers import WELL, Worker

# Longer pools and lists of hosts show only the unhealthy members and count the others.
SHOWN_ROWS = 8

GOOD, BAD, QUIET = "green", "bold red", "dim"
# How the screen words some states. `--json` keeps the released values on the left.
STATE_LABELS = {
    "does not answer": "not responding",
    "Patroni does not answer": "Patroni not responding",
    "unknown (late)": "unknown (timeout)",
    "serves": "serving",
    "without data": "not synced",
    "not there": "not declared",
    "no leader yet": "no leader",
    "works": "active",
    "waits": "backlog",
    "grows": "growing",
    "LOOK": "REVIEW",
}


def render(view: View, console: Console) -> None:
    console.print(screen(view), crop=False)


def screen(view: View) -> RenderableType:
    # Title, whether the cluster has this part, and its body.
    sections: list[tuple[str, object, RenderableType]] = [
        ("ADDRESSES", view.addresses, _addresses(view)),
        ("CLOUD TARGETS", view.targets, _targets(view)),
        ("TRAFFIC, LAST 5 MIN", view.traffic, _traffic(view.traffic)),
        ("POOLS", view.pools or view.load_balancers, _pools(view)),
        ("DATABASE", view.database, _database(view.database) if view.database else ""),
        ("BACKUPS", view.backups or view.volume_backups, _all_backups(view)),
        ("BROKERS", view.brokers, broker_table(view.brokers)),
        ("QUEUES", view.brokers, _queues(view.queues)),
        ("CACHE", view.caches, _caches(view.caches)),
        ("WORKERS", view.workers, _workers(view.workers, view.scheduler)),
        ("PROCESSES", view.processes, _processes(view.processes)),
        ("TIMERS", view.timers, _timers(view.timers)),
        ("RELEASES", view.app_servers, _releases(view.releases)),
        ("FAILED UNITS", True, _failed(view)),
    ]
    shown = [section(title, body) for title, exists, body in sections if exists]
    return Group(_head(view), verdict(view.findings), *shown, _notices(view.notices), closing(view.findings))


def _head(view: View) -> RenderableType:
    reachable = view.host_count - len(view.unreachable)
    head = Text()
    head.append(view.environment, style="bold")
    head.append(
        f"  {reachable} of {view.host_count} hosts reachable", style="" if not view.unreachable else BAD
    )
    head.append(f"  ({view.seconds:.1f} s)\n", style=QUIET)
    head.append(view.sources, style=QUIET)
    if view.operation:
        head.append(f"\n{view.operation}", style="bold")
    return head


def section(title: str, body: RenderableType) -> RenderableType:
    return Group(Text(f"\n{title}", style="bold"), Padding(body, (0, 0, 0, 2)))


def columns(*headings: str) -> Table:
    """A table without borders. The header row is hidden if all headings are empty."""
    table = Table(
        box=None, show_header=any(headings), header_style=QUIET, padding=(0, 2, 0, 0), pad_edge=False
    )
    for heading in headings:
        table.add_column(heading, overflow="fold")
    return table


def _line(text: str, style: str = "") -> Text:
    return Text(text, style=style)


def _state_label(state: str, style: str) -> Text:
    return _line(STATE_LABELS.get(state, state), style)


def _addresses(view: View) -> RenderableType:
    table = columns("", "", "", "", "")
    for row in view.addresses:
        table.add_row(row.name, row.address, _owner(row), _response(row), _line(_preferred_owner(row), QUIET))
    return table


def _owner(row: Address) -> Text:
    if row.owners == (row.name,):
        return _line("drained", "yellow") if row.drained else _line("own address", QUIET)
    if row.late and not row.owners:
        return _line("unknown", "yellow")
    if not row.owners:
        return _line("NO OWNER", BAD)
    if len(row.owners) > 1:
        return _line(f"{len(row.owners)} OWNERS: {' '.join(row.owners)}", BAD)
    return _line(row.owners[0], GOOD if row.owners[0] == row.wanted else "yellow")


def _response(row: Address) -> Text:
    if row.answer is None:
        return _line("")
    if row.answer.good:
        return _line(f"responds in {row.answer.milliseconds} ms")
    return _line(row.answer.problem or f"HTTP {row.answer.code}", BAD)


def _preferred_owner(row: Address) -> str:
    return "" if row.owners == (row.wanted,) else f"preferred: {row.wanted}"


def _targets(view: View) -> RenderableType:
    ports: dict[int, list[Text]] = {}
    for target in view.targets:
        cell = _line(f"{target.host} {target.state}", GOOD if target.state == HEALTHY else BAD)
        ports.setdefault(target.port, []).append(cell)
    table = columns("", "")
    for port, cells in ports.items():
        table.add_row(f"port {port}", Text("  ").join(cells))
    return table


def _traffic(rows: tuple[PoolTraffic, ...]) -> RenderableType:
    table = columns("", "requests", "per second", "failed", "p50", "p95", "p99")
    below: list[RenderableType] = []
    shown = rows if len(rows) <= SHOWN_ROWS else [row for row in rows if row.requests]
    for row in shown:
        failed = _line(f"{row.failed} ({row.failed / row.requests:.1%})", BAD) if row.failed else "0"
        latencies = (_latency(value) for value in (row.median_ms, row.p95_ms, row.p99_ms))
        table.add_row(row.pool, str(row.requests), f"{row.per_second:.1f}", failed, *latencies)
        for path in row.paths:
            last = f"last {duration(path.seconds_ago)} ago ({outcome(path)})"
            below.append(_line(f"{path.path}: {path.failed} failed, {last}", "" if path.ongoing else QUIET))
        if row.hint:
            below.append(Text(f"  {row.hint}", style="cyan", no_wrap=True, overflow="ignore"))
    if len(shown) < len(rows):
        table.add_row(f"{len(rows) - len(shown)} others", "0")
    return Group(table, *below)


def _latency(milliseconds: int | None) -> str:
    if milliseconds is None:
        return ""
    return f"{milliseconds} ms" if milliseconds < 1000 else f"{milliseconds / 1000:g} s"


def _pools(view: View) -> RenderableType:
    if not view.pools:
        return _line("unknown: no load balancer reports its servers", BAD)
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
    if pool.backend in INTERNAL:
        _internal_pool(table, pool, balancers)
        return
    shown = pool.servers
    if len(shown) > SHOWN_ROWS:
        shown = tuple(server for server in pool.servers if not server.well)[:SHOWN_ROWS]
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
    style = GOOD if all(server.well for server in pool.servers) else BAD
    serving = [
        " ".join(server.name for server in pool.servers if server.states.get(balancer) == "up") or "none"
        for balancer in balancers
    ]
    sessions = sum(server.sessions for server in pool.servers)
    table.add_row(pool.name, "", *(_line(names, style) for names in serving), str(sessions))


def _counted(states: Iterable[str]) -> Text:
    counts: dict[str, int] = {}
    for state in states:
        counts[state] = counts.get(state, 0) + 1
    text = ", ".join(f"{count} {state}" for state, count in sorted(counts.items(), key=lambda pair: -pair[1]))
    return _line(text, GOOD if set(counts) <= {"up", "standby"} else BAD)


def _state(state: str) -> Text:
    style = {"up": GOOD, "standby": QUIET, "drained": "yellow", "going up": "yellow", "maintenance": "yellow"}
    return _line(state, style.get(state, BAD))


def _database(database: Database) -> RenderableType:
    table = columns("", "role", "state", "lag", "timeline", "etcd")
    shown = database.members
    for row in shown:
        table.add_row(
            row.name,
            _line(row.role, "bold" if row.name == database.leader else ""),
            _state_label(row.state, GOOD if row.well else BAD),
            "" if row.name == database.leader else byte_count(row.lag_bytes),
            str(row.timeline) if row.timeline is not None else "?",
            _line(row.etcd, "" if row.etcd in ("leader", "member") else BAD),
        )
    above: list[RenderableType] = []
    if database.late:
        above.append(_line("primary unknown: some members timed out", "yellow"))
    elif database.leader is None:
        above.append(_line("NO PRIMARY", BAD))
    if database.paused:
        above.append(_line("PAUSED: no automatic failover", BAD))
    if database.watchdog_armed is None:
        return Group(*above, table)
    state = "armed" if database.watchdog_armed else "not armed"
    return Group(*above, table, _line(f"watchdog on {database.leader}: {state}"))


def _all_backups(view: View) -> RenderableType:
    databases = [_backups(view.backups)] if view.backups else []
    return Group(*databases, *([_volume_backups(view.volume_backups)] if view.volume_backups else []))


def _backups(rows: tuple[Backups, ...]) -> RenderableType:
    table = columns("", "last backup", "recoverable from", "to", "size", "verified")
    for row in rows:
        last = f"{_ago(row.last)} ago ({row.kind})" if row.last else "none yet"
        table.add_row(
            row.repository,
            f"{row.running} backup running" if row.running else last,
            f"{_ago(row.first)} ago" if row.first else "",
            f"{_ago(max(row.archived, row.last))} ago" if row.last and row.archived else "",
            byte_count(row.repository_bytes),
            f"{_ago(row.proven)} ago" if row.proven else "none yet",
        )
    notes = [
        f"{row.repository} cannot restore from {_ago(start)} ago to {_ago(end)} ago: WAL is missing"
        for row in rows
        for start, end in row.lost
        if end and row.first and end > row.first
    ]
    if rows[0].queued_bytes > SEGMENT_BYTES:
        notes.append(f"{byte_count(rows[0].queued_bytes)} of WAL are queued on the primary")
    return Group(table, *map(Text, notes))


def _volume_backups(rows: tuple[VolumeBackups, ...]) -> RenderableType:
    table = columns("", "last backup", "repository", "size", "verified")
    for row in rows:
        last = f"{_ago(row.last)} ago" if row.last else "none yet"
        table.add_row(
            row.volume,
            "backup running" if row.running else last,
            row.repository,
            byte_count(row.bytes),
            f"{_ago(row.proven)} ago" if row.proven else "none yet",
        )
    return table


def _ago(at: float | None) -> str:
    return duration(max(0, int(time.time() - (at or 0))))


def broker_table(rows: tuple[Broker, ...]) -> RenderableType:
    table = columns("", "state", "memory", "alarms", "safe to stop?")
    for row in rows:
        limit = f" of {byte_count(row.memory_limit_bytes)}" if row.memory_limit_bytes else ""
        table.add_row(
            row.name,
            _state_label(row.state, GOOD if row.state == RUNNING else BAD),
            f"{byte_count(row.memory_bytes)}{limit}" if row.state == RUNNING else "",
            _line(", ".join(row.alarms) or "none", BAD if row.alarms else QUIET)
            if row.state == RUNNING
            else "",
            _safe_to_stop(row),
        )
    return table


def _caches(rows: tuple[Cache, ...]) -> RenderableType:
    table = columns("", "role", "state", "memory")
    for row in rows:
        memory = f"{byte_count(row.memory_bytes)} of {byte_count(row.memory_limit_bytes)}"
        state = _state_label(row.state, GOOD if row.well else BAD)
        table.add_row(row.name, row.role, state, memory if row.memory_bytes is not None else "")
    return table


def _safe_to_stop(row: Broker) -> Text:
    if row.state != RUNNING:
        return _line("")
    if row.needed_by is None:
        return _line("?", QUIET)
    if not row.needed_by:
        return _line("yes", QUIET)
    return _line(f"no, needed by {_few(list(row.needed_by), 'queues')}", "yellow")


def _few(names: list[str], noun: str) -> str:
    return ", ".join(names) if len(names) <= 3 else f"{len(names)} {noun}"


def _queues(rows: tuple[Queue, ...]) -> RenderableType:
    if not rows:
        return _line("none", QUIET)
    table = columns("", "ready", "unacked", "consumers", "state")
    shown = rows if len(rows) <= SHOWN_ROWS else [row for row in rows if not row.well or row.messages]
    for row in abridged(shown, SHOWN_ROWS):
        table.add_row(row.name, number(row.ready), number(row.unacked), consumers(row), queue_state(row))
    if len(shown) < len(rows):
        table.add_row(f"{len(rows) - len(shown)} others", "0", "0", "", _line("idle", QUIET))
    return table


def number(value: float | None) -> str:
    if value is None:
        return "?"
    return str(value) if isinstance(value, int) else f"{value:.1f}"


def rate(value: float | None) -> str:
    return "" if value is None else f"{value:.1f}"


def consumers(row: Queue) -> str:
    return "" if row.kind in ("dead letters", "delayed") else number(row.consumers)


def queue_state(row: Queue) -> Text:
    quiet = row.state in ("idle", "empty", "works", "not due")
    return _state_label(row.state, BAD if not row.well or row.ready is None else QUIET if quiet else "yellow")


def oldest(row: Queue) -> str:
    if not row.ready:
        return "" if row.ready == 0 else "?"
    if row.oldest_seconds is None:
        return "?"
    return f"{'over ' if row.oldest_is_least else ''}{duration(row.oldest_seconds)}"


def _workers(rows: tuple[Worker, ...], scheduler: str | None) -> RenderableType:
    table = columns("", "release", "consumes", "scheduler")
    groups: dict[tuple[str, str, str, bool], list[str]] = {}
    for row in rows:
        role = "active" if row.host == scheduler else "standby" if row.scheduler else ""
        key = (row.current or "none", _consumed_queues(row), role, row.well)
        groups.setdefault(key, []).append(row.host)
    for (current, queues, role, healthy), names in groups.items():
        table.add_row(
            _names(names),
            current,
            _line(queues, "" if healthy else BAD),
            _line(role, "bold" if role == "active" else ""),
        )
    return table


def _consumed_queues(row: Worker) -> str:
    if row.drained is not None:
        return f"DRAINED by {row.drained.get('by', '?')}"
    parts = []
    for name, running in row.queues.items():
        state = running.get(row.current or "", "")
        parts.append(name if state == WELL else f"{name}: {state or 'stopped'}")
    return ", ".join(parts) or "nothing"


def _processes(rows: tuple[Process, ...]) -> RenderableType:
    table = columns("", "")
    for row in rows:
        where = f"on {_names(list(row.hosts))}" if row.hosts else "not running"
        table.add_row(row.name, _line(where, "" if row.well else BAD))
    return table


def _timers(rows: tuple[Timer, ...]) -> RenderableType:
    table = columns("", "last run")
    for row in rows:
        table.add_row(row.name, _line(row.last, "" if row.well else BAD))
    return table


def _releases(rows: tuple[Releases, ...]) -> RenderableType:
    if not rows:
        return _line("no application server is reachable", BAD)
    table = columns("", "", "")
    # Hosts in the same state share a line, so that 200 hosts fit on the screen.
    groups: dict[tuple[str, str], list[Releases]] = {}
    for row in rows:
        groups.setdefault((row.current or "none", _running(row)), []).append(row)
    for (current, running), members in groups.items():
        names = [row.host for row in members]
        healthy = all(row.well for row in members)
        table.add_row(
            _line(current, BAD if current == "none" or len(groups) > 1 else "bold"),
            _names(names),
            _line(running, "" if healthy else BAD),
        )
    return table


def _running(row: Releases) -> str:
    """The release that each pool runs, if it is not the current one."""
    parts = []
    for pool, running in row.pools.items():
        if list(running) == [row.current]:
            state = running[row.current or ""]
            parts.append(pool if state == "active/running" else f"{pool} {state}")
        else:
            parts.append(f"{pool}: {', '.join(running) or 'nothing'}")
    return f"runs {', '.join(parts)}" if parts else ""


def _names(names: list[str]) -> str:
    return " ".join(names) if len(names) <= SHOWN_ROWS else f"{' '.join(names[:3])} ... {len(names)} hosts"


def _failed(view: View) -> RenderableType:
    if not view.failed_units:
        if len(view.unreachable) == view.host_count:
            return _line("unknown: no host is reachable", BAD)
        return _line("none on the reachable hosts" if view.unreachable else "none", QUIET)
    table = columns("", "")
    for host, units in view.failed_units.items():
        table.add_row(host, _line(", ".join(units), BAD))
    return table


def verdict(findings: tuple[Finding, ...]) -> RenderableType:
    """The findings, worst first, each with its command."""
    if not findings:
        return Text("\nHEALTHY", style="bold green")
    lines: list[RenderableType] = [Text(f"\n{headline(findings)}", style=BAD)]
    for finding in findings:
        lines += _finding(finding)
    return Group(*lines)


def _notices(notices: tuple[Finding, ...]) -> RenderableType:
    lines = [line for notice in notices for line in _finding(notice)]
    return Group(Text("\nNOTICES", style="bold"), *lines) if notices else Group()


def closing(findings: tuple[Finding, ...]) -> RenderableType:
    """The last line of a long screen, because a terminal shows only the end."""
    return (
        Text(f"\n{headline(findings)}: see the top of this screen", style=BAD)
        if findings
        else Text("", end="")
    )


def headline(findings: tuple[Finding, ...]) -> str:
    problems = sum(not finding.late for finding in findings)
    if not problems:
        return "NO PROBLEMS FOUND, BUT SOME CHECKS TIMED OUT"
    title = "1 PROBLEM" if problems == 1 else f"{problems} PROBLEMS"
    return title + ", CLIENTS AFFECTED" * any(finding.outage for finding in findings)


def _finding(finding: Finding) -> list[RenderableType]:
    mark, style = "!!" if finding.outage else " ?" if finding.late else " !", BAD
    if finding.severity == NOTICE:
        mark, style = " -", "yellow"
    grid = Table.grid(padding=(0, 1, 0, 0))
    grid.add_row(_line(mark, style), _line(finding.what))
    # A command stays on one line, however long, so that it can be copied.
    return [grid, Text(f"   {finding.hint}", style="cyan", no_wrap=True, overflow="ignore")]
