"""The last lines of a unit that could not start, short enough for a screen."""

from __future__ import annotations

import itertools
import re
import time
from collections.abc import Sequence

from bulkhead.node.cause import MARK, find_cause, own_place
from bulkhead.node.processes import capture

_SAMPLE_SECONDS, _REPEATED_SECONDS = 3, 9
# The exceptions of a service that is down, which may return by itself.
_OUTAGE = re.compile(
    r"^[\w.]*(Connect|Operational|Interface|Time[dO]?[oO]ut|timeout|Unavailable|BusyLoading|ReadOnly|gaierror"
    r"|URLError|SSL|Broken|ServerError|HTTPError|HTTPStatus|ClientError|AMQP)\w*(:|$)|^OSError: ",
    re.MULTILINE,
)


def last_output(unit: str, *options: str) -> str:
    """`options` are for journalctl."""
    log = capture(
        ["journalctl", "--unit", unit, "--lines=300", "--no-pager", "--output=cat", *options]
    ).stdout
    lines = without_repeats(without_frames(log.splitlines()))[-40:]
    text = "\n".join(f"    {line}" for line in lines)
    cause = find_cause(log)
    cause_line = f"{MARK}{cause}\n" if cause else ""
    return f"{cause_line}last lines of {unit} (full log: journalctl --unit {unit}):\n{text}"


def without_frames(lines: Sequence[str]) -> list[str]:
    """The lines with each traceback cut to its innermost frame, and to the application's own innermost one.

    A worker that cannot start is followed by two tracebacks of Gunicorn's own, which would push its cause out
    of any tail.
    """
    kept: list[str] = []
    indented: list[str] = []
    for line in [*lines, ""]:
        if line.startswith(" "):
            indented.append(line)
            continue
        frames = [i for i, text in enumerate(indented) if text.startswith("  File ")]
        last = frames[-1] if frames else 0
        if own := [i for i in frames[:-1] if own_place(indented[i])]:
            kept += indented[own[-1] : frames[frames.index(own[-1]) + 1]]
        kept += indented[last:]
        if line:
            kept.append(line)
        indented = []
    return kept


def without_repeats(lines: Sequence[str]) -> list[str]:
    """Collapses consecutive lines that differ only in numbers into the first one and a count."""
    kept = []
    for _, alike in itertools.groupby(lines, key=lambda line: re.sub(r"\d+", "", line)):
        first, *others = alike
        kept.append(first)
        if others:
            kept.append(f"(and {len(others)} more like it)")
    return kept


class RepeatedException:
    """Recognizes a page that keeps raising one exception, so that waiting for it is pointless."""

    def __init__(self, unit: str) -> None:
        self._unit = unit
        self._checked_at = self._first_at = time.time()
        self._exception = ""

    def is_certain(self) -> bool:
        """Call it after each response with status 500."""
        now = time.time()
        if now - self._checked_at < _SAMPLE_SECONDS:
            return False
        command = ["journalctl", "--unit", self._unit, f"--since=@{self._checked_at:.3f}", "--output=cat"]
        log, self._checked_at = capture(command).stdout, now
        cause = None if _OUTAGE.search(log) else find_cause(log)
        exception = re.sub(r"[\da-f-]*\d[\da-f-]*", "", cause.what) if cause else ""  # without ids and times
        if exception != self._exception:
            self._exception, self._first_at = exception, now
        return bool(exception) and now - self._first_at >= _REPEATED_SECONDS
