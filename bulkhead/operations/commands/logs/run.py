"""Reads the journals of all hosts in parallel, and merges them by time. No host waits for another."""

import json
import os
import queue
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, CommandError, Error, FailedError
from bulkhead.operations.commands.logs.output import Printer, local_time
from bulkhead.operations.commands.logs.query import DEFAULT_PERIOD, MAX_LINES, Query
from bulkhead.terminal.text import printable

INCOMPLETE = 5  # the exit code if a host's entries are missing
GRACE_SECONDS = 1.0  # after this much silence, the entries of the hosts that have responded are printed
SEARCH_SECONDS = 45.0  # longer than the probe's own limit
FOLLOW_SECONDS = 86400.0  # then it reconnects
SILENT_SECONDS = 10.0  # five missed heartbeats
RECONNECT_SECONDS = 3.0
MERGE_SECONDS = 0.5  # new entries wait for earlier ones from other hosts
MAX_WAITING = 10_000  # lines; then hosts wait for a slow reader

_COPY = " (copy)"  # after the name of a host, for the reader of its copy

Line = dict[str, Any]


class Reader(threading.Thread):
    """Puts one host's lines into a queue, and {"failed": reason} when the connection fails."""

    def __init__(
        self, connections: Connections, host: Host, query: Query, lines: queue.Queue[tuple[str, Line]]
    ) -> None:
        super().__init__(daemon=True)
        self._connections, self._host, self._query, self._lines = connections, host, query, lines
        self._name = query.copy_of + _COPY if query.copy_of else host.name
        self._buffer = b""
        self._position = 0  # the time up to which entries have arrived, by the host's clock
        self._searched = False

    def run(self) -> None:
        while True:
            query = replace(self._query, resume=self._position if self._searched else 0)
            self._buffer = b""
            try:
                self._connections.follow(
                    self._host,
                    Probe("journal", "sudo -n").command(),
                    self._receive,
                    input=json.dumps(asdict(query)),  # sudo logs its command line
                    seconds=FOLLOW_SECONDS if query.follow else SEARCH_SECONDS,
                    shown="read the journal",
                )
            except Error as error:
                output = error.output.strip() if isinstance(error, CommandError) else ""
                self._lines.put((self._name, {"failed": output.rpartition("\n")[2] or str(error.reason)}))
            if not query.follow:
                return
            time.sleep(RECONNECT_SECONDS)  # a pause between attempts

    def _receive(self, data: bytes) -> None:
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        for text in lines:
            try:
                line = json.loads(text)
            except ValueError:
                continue  # from a login script
            self._searched = self._searched or "complete" in line
            self._position = max(
                self._position, line.get("at", 0), 0 if self._searched else line.get("now", 0)
            )
            self._lines.put((self._name, line))


class Merge:
    """Collects the hosts' lines, and decides when to print them."""

    def __init__(
        self,
        names: Sequence[str],
        query: Query,
        printer: Printer,
        read_copy: Callable[[str], str] = lambda _host: "",
    ) -> None:
        """`read_copy` starts to read the copy of a host's journal. It returns the copy's host, or ""."""
        self._query, self._printer, self._read_copy = query, printer, read_copy
        self._responded: set[str] = set()
        self._entries: list[Line] = []
        self._last_seen: dict[str, float] = {}
        self._progress = self._printed = time.monotonic()
        self._has_printed = False
        self.pending = set(names)  # their search has neither finished nor failed
        self.failed: set[str] = set()
        self.incomplete = False

    def add(self, host: str, line: Line) -> None:
        now = time.monotonic()
        if "failed" in line:
            self._last_seen.pop(host, None)
            self.pending.discard(host)
            self._fail(host, " ".join(line["failed"].split()))
            return
        self._last_seen[host] = now
        self._responded.add(host)
        if host in self.failed:
            self.failed.remove(host)
            note(f"{host}: connected again.")
        if "message" in line:
            self._entries.append({**line, "host": host.removesuffix(_COPY)})
        elif "searched_since" in line:
            self.incomplete = True
            reached = local_time(line["searched_since"])
            note(f"{host}: the search timed out at {reached}. Narrow it with --since and --until.")
        elif "complete" in line:
            self.pending.discard(host)
        if "now" in line or "complete" in line:
            self._progress = now

    @property
    def has_read_a_copy(self) -> bool:
        return any(host.endswith(_COPY) for host in self._responded - self.failed)

    def tick(self) -> None:
        now = time.monotonic()
        for host in [host for host, seen in self._last_seen.items() if now - seen > SILENT_SECONDS]:
            if self._query.follow or host in self.pending:
                self.add(host, {"failed": f"no response for {SILENT_SECONDS:g} s"})
        if self._has_printed:
            if now - self._printed >= MERGE_SECONDS if self._query.follow else not self.pending:
                self._print(None if self._query.follow else self._query.lines)
            return
        is_searching = any(host in self._last_seen for host in self.pending)
        if not self.pending or (
            self._last_seen and not is_searching and now - self._progress > GRACE_SECONDS
        ):
            self._has_printed = True
            self._print(self._query.lines)
            if self.pending:
                note(f"Still waiting for {listed(sorted(self.pending))}.")

    def _print(self, limit: int | None) -> None:
        entries, self._entries = sorted(self._entries, key=lambda entry: entry["at"]), []
        self._printer.print(entries[-limit:] if limit else entries)
        if limit is not None and len(entries) >= limit and not self._query.follow:
            note(f"Earlier entries are omitted. For more: --lines {min(10 * limit, MAX_LINES)}")
        self._printed = time.monotonic()

    def _fail(self, host: str, reason: str) -> None:
        if host not in self.failed:
            self.failed.add(host)
            outcome = "Retrying." if self._query.follow else "Its log is missing."
            # Not if some of its entries have arrived, which the copy would repeat.
            if not self._query.follow and host not in self._responded and (holder := self._read_copy(host)):
                self.pending.add(host + _COPY)
                outcome = f"Reading the copy of its log on {holder}."
            note(f"{host}: {reason.rstrip('.')}. {outcome}")


def note(message: str) -> None:
    print(f"-- {printable(message)}", file=sys.stderr, flush=True)


def run(
    connections: Connections,
    hosts: Sequence[Host],
    query: Query,
    *,
    as_json: bool,
    copies: Mapping[str, Host] | None = None,
) -> int:
    """Returns the exit code. `copies`: the host that has a copy of each host's journal."""
    names = [host.name for host in hosts]
    printer = Printer(names, as_json=as_json)
    lines: queue.Queue[tuple[str, Line]] = queue.Queue(MAX_WAITING)

    def read_copy(name: str) -> str:
        if not copies or name not in copies:
            return ""
        Reader(connections, copies[name], replace(query, copy_of=name), lines).start()
        return copies[name].name

    merge = Merge(names, query, printer, read_copy)
    for host in hosts:
        Reader(connections, host, query, lines).start()
    try:
        while merge.pending or query.follow:
            try:
                merge.add(*lines.get(timeout=MERGE_SECONDS / 5))
                for _ in range(lines.qsize()):  # or a slow reader would make hosts seem silent
                    merge.add(*lines.get_nowait())
            except queue.Empty:
                pass
            merge.tick()
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # for Python's flush at exit
        return 0
    except KeyboardInterrupt:
        return 0 if query.follow else CancelledError.exit_code
    if merge.failed >= set(names) and not merge.has_read_a_copy:
        raise FailedError("No log could be read.", hint="Check the hosts: `bulkhead status`.")
    if not printer.count:
        is_default = query.period.endswith(f" {DEFAULT_PERIOD}")
        note(f"No entries {query.period}." + (" To search further back: --since 1d" if is_default else ""))
    return INCOMPLETE if merge.failed or merge.incomplete else 0
