"""Draws the sections of the screen for brokers and queues."""

from rich.console import RenderableType
from rich.text import Text

from bulkhead.status.tier import Section
from bulkhead.status.tiers.brokers.members import RUNNING, Broker
from bulkhead.status.tiers.brokers.queues import Queue, abridged
from bulkhead.status.units import byte_count, duration
from bulkhead.status.widgets import BAD, GOOD, QUIET, SHOWN_ROWS, columns, few, number, state_label, styled
lazy from bulkhead.status.report import View


def broker_table(rows: tuple[Broker, ...]) -> RenderableType:
    table = columns("", "state", "memory", "alarms", "safe to stop?")
    for row in rows:
        limit = f" of {byte_count(row.memory_limit_bytes)}" if row.memory_limit_bytes else ""
        table.add_row(
            row.name,
            state_label(row.state, GOOD if row.state == RUNNING else BAD),
            f"{byte_count(row.memory_bytes)}{limit}" if row.state == RUNNING else "",
            styled(", ".join(row.alarms) or "none", BAD if row.alarms else QUIET)
            if row.state == RUNNING
            else "",
            _safe_to_stop(row),
        )
    return table


def _safe_to_stop(row: Broker) -> Text:
    if row.state != RUNNING:
        return styled("")
    if row.needed_by is None:
        return styled("?", QUIET)
    if not row.needed_by:
        return styled("yes", QUIET)
    return styled(f"no, needed by {few(list(row.needed_by), 'queues')}", "yellow")


def _queues(rows: tuple[Queue, ...]) -> RenderableType:
    if not rows:
        return styled("none", QUIET)
    table = columns("", "ready", "unacked", "consumers", "state")
    shown = rows if len(rows) <= SHOWN_ROWS else [row for row in rows if not row.is_healthy or row.messages]
    for row in abridged(shown, SHOWN_ROWS):
        table.add_row(row.name, number(row.ready), number(row.unacked), consumers(row), queue_state(row))
    if len(shown) < len(rows):
        table.add_row(f"{len(rows) - len(shown)} others", "0", "0", "", styled("idle", QUIET))
    return table


def consumers(row: Queue) -> str:
    return "" if row.kind in ("dead letters", "delayed") else number(row.consumers)


def queue_state(row: Queue) -> Text:
    quiet = row.state in ("idle", "empty", "works", "not due")
    return state_label(
        row.state, BAD if not row.is_healthy or row.ready is None else QUIET if quiet else "yellow"
    )


def oldest(row: Queue) -> str:
    if not row.ready:
        return "" if row.ready == 0 else "?"
    if row.oldest_seconds is None:
        return "?"
    return f"{'over ' if row.oldest_is_least else ''}{duration(row.oldest_seconds)}"


def sections(view: View) -> list[Section]:
    return [
        ("BROKERS", view.brokers, broker_table(view.brokers)),
        ("QUEUES", view.brokers, _queues(view.queues)),
    ]
