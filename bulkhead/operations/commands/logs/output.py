"""Prints log entries as text or JSON lines."""

import json
import os
import sys
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from bulkhead.node.load_balancers import request_log
from bulkhead.terminal.text import printable

Entry = Mapping[str, Any]  # from node/probes/journal.py, with "host"

DIM, RED, BOLD, RESET = "\x1b[2m", "\x1b[31m", "\x1b[1m", "\x1b[0m"
MIN_FOLDED_LINES = 4
MAX_REMEMBERED = 1000


class Printer:
    def __init__(self, hosts: Sequence[str], *, as_json: bool) -> None:
        self._width = max(map(len, hosts))
        self._as_json = as_json
        self._colours = sys.stdout.isatty() and not os.environ.get("NO_COLOR")
        self._shown: set[str] = set()
        self.count = 0

    def print(self, entries: Sequence[Entry]) -> None:
        """Of identical tracebacks, only the last is printed in full, and none if an earlier call printed it.
        Raises BrokenPipeError when the reader has exited."""
        last = {_traceback(entry): entry for entry in entries}
        lines = []
        for entry in entries:
            key = _traceback(entry)
            where = "above" if key in self._shown else "below" if last[key] is not entry else ""
            lines.append(_json(entry) if self._as_json else self._text(entry, where if key else ""))
        self._shown = {*last, *(self._shown if len(self._shown) < MAX_REMEMBERED else ())}
        self.count += len(entries)
        # Not through sys.stdout itself, which rewrites text that resembles a command.
        text = "".join(f"{line}\n" for line in lines)
        sys.stdout.buffer.write(text.encode(sys.stdout.encoding, "backslashreplace"))
        sys.stdout.buffer.flush()

    def _text(self, entry: Entry, same_as: str) -> str:
        message = _request(entry["request"]) if "request" in entry else entry["message"]
        first, *rest = [printable(line.expandtabs(4)) for line in message.rstrip().split("\n")]
        if same_as:
            first, rest = f"{first}: {_exception(rest)} (traceback {same_as})", []
        labels = "".join(
            f"  {name}={printable(entry[key])}"
            for name, key in (("request", "request_id"), ("task", "task_id"), ("release", "release"))
            if entry[key] and (key != "release" or entry["error"])
        )
        source = printable(entry["unit"].removesuffix(".service").partition("@")[0])
        columns = (
            (DIM, local_time(entry["at"])),
            (BOLD, entry["host"].ljust(self._width)),
            (DIM, source),
            (RED if entry["error"] else "", first),
        )
        head = " ".join(self._style(*column) for column in columns) + self._style(DIM, labels)
        # Indented, so that a message cannot imitate another entry.
        return "\n".join([head, *(f"    {line}" for line in rest)])

    def _style(self, code: str, text: str) -> str:
        return f"{code}{text}{RESET}" if self._colours and code and text else text


def local_time(microseconds: int) -> str:
    return datetime.fromtimestamp(microseconds / 1e6).astimezone().strftime("%b %d %H:%M:%S.%f")[:-3]


def _traceback(entry: Entry) -> str:
    """The lines after the first of a long message with a traceback, or ""."""
    rest = str(entry["message"]).rstrip().partition("\n")[2]
    return rest if '  File "' in rest and rest.count("\n") + 1 >= MIN_FOLDED_LINES else ""


def _exception(lines: Sequence[str]) -> str:
    """The first line of the exception, which follows the last frame."""
    last_frame = max(index for index, line in enumerate(lines) if '  File "' in line)
    return next((line for line in lines[last_frame + 1 :] if not line.startswith(" ")), "")


def _request(event: dict[str, Any]) -> str:
    """One line for an event of HAProxy's log."""
    if event["event"] not in ("request", "connection"):
        reason = " ".join(filter(None, (event.get("error"), event.get("tls_error"))))
        return f"{event['event'].replace('_', ' ')} from {event['client_address']} {reason}".rstrip()
    route = f"{request_log.pool_of(event) or event['backend']}/{request_log.server_of(event) or '-'}"
    start = "connection" if event["event"] == "connection" else f"{event['method']} {event['path']}"
    status = f" {event['status']}" if event.get("status", -1) >= 0 else ""
    remarks = [event.get("reason"), event["termination"] != "--" and f"termination={event['termination']}"]
    if event.get("milliseconds_held", 0) > 0:
        remarks.append(f"held_ms={event['milliseconds_held']}")
    if event.get("queries", -1) >= 0:
        remarks.append(f"queries={event['queries']} query_ms={event['milliseconds_queries']}")
    return " ".join(
        [f"{start}{status} {route} {event['milliseconds_total']} ms from {event['client_address']}"]
        + [remark for remark in remarks if remark]
    )


def _json(entry: Entry) -> str:
    time = datetime.fromtimestamp(entry["at"] / 1e6, UTC).isoformat(timespec="microseconds")
    fields = ("host", "unit", "priority", "error", "message", "request_id", "task_id", "release")
    line = {"time": time, **{name: entry[name] for name in fields}, "request": entry.get("request")}
    return json.dumps(line).replace("\x7f", r"\u007f")  # the only control character that JSON allows
