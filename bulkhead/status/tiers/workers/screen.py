"""Draws the sections of the screen for workers, processes and timers."""

from rich.console import RenderableType

from bulkhead.status.tier import Section
from bulkhead.status.tiers.workers.background import Process, Timer
from bulkhead.status.tiers.workers.consumers import RUNNING, Worker
from bulkhead.status.widgets import BAD, columns, host_list, styled
lazy from bulkhead.status.report import View


def _workers(rows: tuple[Worker, ...], scheduler: str | None) -> RenderableType:
    table = columns("", "release", "consumes", "scheduler")
    groups: dict[tuple[str, str, str, bool], list[str]] = {}
    for row in rows:
        role = "active" if row.host == scheduler else "standby" if row.scheduler else ""
        key = (row.current or "none", _consumed_queues(row), role, row.is_healthy)
        groups.setdefault(key, []).append(row.host)
    for (current, queues, role, healthy), names in groups.items():
        table.add_row(
            host_list(names),
            current,
            styled(queues, "" if healthy else BAD),
            styled(role, "bold" if role == "active" else ""),
        )
    return table


def _consumed_queues(row: Worker) -> str:
    if row.drained is not None:
        return f"DRAINED by {row.drained.get('by', '?')}"
    parts = []
    for name, running in row.queues.items():
        state = running.get(row.current or "", "")
        parts.append(name if state == RUNNING else f"{name}: {state or 'stopped'}")
    return ", ".join(parts) or "nothing"


def _processes(rows: tuple[Process, ...]) -> RenderableType:
    table = columns("", "")
    for row in rows:
        where = f"on {host_list(list(row.hosts))}" if row.hosts else "not running"
        table.add_row(row.name, styled(where, "" if row.is_healthy else BAD))
    return table


def _timers(rows: tuple[Timer, ...]) -> RenderableType:
    table = columns("", "last run")
    for row in rows:
        table.add_row(row.name, styled(row.last, "" if row.is_healthy else BAD))
    return table


def sections(view: View) -> list[Section]:
    return [
        ("WORKERS", view.workers, _workers(view.workers, view.scheduler)),
        ("PROCESSES", view.processes, _processes(view.processes)),
        ("TIMERS", view.timers, _timers(view.timers)),
    ]
