"""Progress of an operation over many hosts: a live table on a terminal, lines elsewhere, or JSON."""

import json
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from rich.console import Console, ConsoleOptions, RenderResult
from rich.live import Live
from rich.table import Table
from rich.text import Text

from bulkhead.errors import escaped
from bulkhead.terminal import screen

REFRESH_PER_SECOND = 4
# Terminal lines besides the hosts: step, heading, count of hidden hosts, traffic, and a spare one.
OTHER_LINES = 6
WAITING = "waits"
# Names on the screen for states whose own name stays in the ledger and in JSON.
LABELS = {"back": "ready", WAITING: "waiting"}
COLOURS = {
    "drained": "yellow",
    "starting": "yellow",
    "switching": "cyan",
    "switched": "cyan",
    "back": "green",
    "failed": "bold red",
    "rolled back": "magenta",
}


@dataclass
class _Node:
    release: str = ""
    state: str = WAITING
    sessions: int | None = None
    since: float = 0.0
    moved: int = 0  # order of the last change: the highest is the latest


class View:
    """Shows steps, hosts and traffic. Thread-safe.

    On a terminal, one line per host is updated in place, and messages scroll above the table. Without a
    terminal, `say` receives lines, or with `as_json` one JSON object per line.
    """

    def __init__(
        self,
        hosts: Sequence[str],
        *,
        say: Callable[[str], None] = lambda line: print(line, flush=True),
        as_json: bool = False,
        output: Console | None = None,
    ) -> None:
        self._say = say
        self._as_json = as_json
        self._console = output or screen.console()
        self._lock = threading.RLock()
        self._started = time.monotonic()
        self._nodes = {host: _Node(since=self._started) for host in hosts}
        self._moves = 0
        self._step = ""
        self._rate: tuple[float, int] | None = None
        self._live: Live | None = None

    def __enter__(self) -> View:
        if self._console.is_terminal and not self._as_json:
            self._live = Live(
                self, console=self._console, refresh_per_second=REFRESH_PER_SECOND, redirect_stderr=False
            )
            self._live.start()
        return self

    def __exit__(self, *_: object) -> None:
        # Leaves the last table on the screen, and restores the cursor even after Ctrl-C.
        live, self._live = self._live, None
        if live is not None:
            live.stop()

    def step(self, number: int, total: int, where: str, description: str) -> None:
        """Starts the next step."""
        with self._lock:
            line = (
                f"[{number}/{total}] {self._clock()}  {where}: {description}"
                if where
                else (f"[{number}/{total}] {self._clock()}  {description}")
            )
            self._step = line
            self._emit(line, "step", step=number, steps=total, where=where, what=description)

    def node(
        self, host: str, release: str | None = None, state: str | None = None, sessions: int | None = None
    ) -> None:
        """Updates a host. Omitted values stay as they are."""
        with self._lock:
            node = self._nodes.setdefault(host, _Node(since=self._started))
            before = (node.release, node.state, node.sessions)
            if state is not None and state != node.state:
                node.state, node.since, node.sessions = state, time.monotonic(), None
            if release is not None:
                node.release = release
            if sessions is not None:
                node.sessions = sessions
            if (node.release, node.state, node.sessions) == before:
                return
            self._moves += 1
            node.moved = self._moves
            if self._as_json:
                self._emit_json(
                    "node", host=host, release=node.release, state=node.state, sessions=node.sessions
                )
            elif self._live is None and (node.release, node.state) != before[:2]:
                # Changes of the session count alone would fill a log with lines.
                parts = [LABELS.get(node.state, node.state), node.release, _sessions(node.sessions)]
                self._say(f"{self._clock()}  {host}: {', '.join(part for part in parts if part)}")

    def traffic(self, per_second: float, errors: int) -> None:
        """Updates the requests per second, and the errors since the operation started."""
        with self._lock:
            before, self._rate = self._rate, (per_second, errors)
            if self._as_json and before != self._rate:
                self._emit_json("traffic", per_second=round(per_second, 1), errors=errors)
            elif self._live is None and not self._as_json and errors > (before[1] if before else 0):
                self._say(f"{self._clock()}  {_rate(per_second, errors)}")

    def say(self, line: str) -> None:
        line = escaped(line)
        live = self._live
        if live is not None:
            # Without the lock: printing takes rich's own lock, and rich's refreshing thread takes both in the
            # other order. No wrapping, so that lines can be copied.
            live.console.print(line, markup=False, highlight=False, soft_wrap=True)
            return
        with self._lock:
            self._emit(line, "line", text=line)

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        with self._lock:
            parts = list(self._render(console.size.height))
        yield from parts

    def _render(self, height: int) -> Iterator[Text | Table]:
        shown = self._visible(max(3, height - OTHER_LINES))
        table = Table.grid(padding=(0, 2))
        for host, node in shown:
            table.add_row(
                Text(host),
                Text(node.release),
                Text(LABELS.get(node.state, node.state), style=COLOURS.get(node.state, "")),
                Text(_sessions(node.sessions)),
                Text("" if node.state == WAITING else screen.clock(time.monotonic() - node.since)),
            )
        yield table
        if len(shown) < len(self._nodes):
            yield Text(f"and {len(self._nodes) - len(shown)} more hosts", style="dim")
        if self._rate is not None:
            yield Text(_rate(*self._rate), style="red" if self._rate[1] else "")
        if self._step:
            yield Text(self._step, style="bold", no_wrap=True, overflow="ellipsis")

    def _visible(self, limit: int) -> list[tuple[str, _Node]]:
        """All hosts, or those that changed last, in inventory order."""
        latest = sorted(self._nodes, key=lambda host: -self._nodes[host].moved)[:limit]
        return [(host, node) for host, node in self._nodes.items() if host in latest]

    def _emit(self, line: str, kind: str, **data: Any) -> None:
        if self._as_json:
            self._emit_json(kind, **data)
        elif self._live is None:
            self._say(line)

    def _emit_json(self, kind: str, **data: Any) -> None:
        self._say(as_json(kind, **data))

    def _clock(self) -> str:
        return screen.clock(time.monotonic() - self._started)


def as_json(kind: str, **data: Any) -> str:
    """One line of `--json`. Its kind is `line`, `step`, `node` or `traffic`."""
    return json.dumps({"at": round(time.time(), 3), "event": kind, **data})


def _sessions(count: int | None) -> str:
    if count is None:
        return ""
    return "1 session left" if count == 1 else f"{count} sessions left"


def _rate(per_second: float, errors: int) -> str:
    return f"{per_second:.0f} requests/s, {errors} {'error' if errors == 1 else 'errors'}"
