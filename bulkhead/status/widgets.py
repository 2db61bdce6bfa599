"""The styles and tables that the sections of the screen share."""

import time

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from bulkhead.status.units import duration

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


def styled(text: str, style: str = "") -> Text:
    return Text(text, style=style)


def state_label(state: str, style: str) -> Text:
    return styled(STATE_LABELS.get(state, state), style)


def ago(at: float | None) -> str:
    return duration(max(0, int(time.time() - (at or 0))))


def few(names: list[str], noun: str) -> str:
    return ", ".join(names) if len(names) <= 3 else f"{len(names)} {noun}"


def number(value: float | None) -> str:
    if value is None:
        return "?"
    return str(value) if isinstance(value, int) else f"{value:.1f}"


def rate(value: float | None) -> str:
    return "" if value is None else f"{value:.1f}"


def host_list(names: list[str]) -> str:
    return " ".join(names) if len(names) <= SHOWN_ROWS else f"{' '.join(names[:3])} ... {len(names)} hosts"
