"""Draws an operation as SVG: each host's states, above charts of the traffic.

The file needs no script, font or link, and follows the reader's light or dark theme.
"""

import math
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby, pairwise

from bulkhead.cluster.traffic import Second
from bulkhead.terminal import drawing
from bulkhead.terminal.drawing import (
    CHART,
    END,
    GAP,
    LEFT,
    WIDTH,
    axis,
    clock,
    frame,
    peak,
    safe,
    scale,
    text,
)
from bulkhead.terminal.live import LABELS

TOP = 92
LANE, LOW_LANE, MANY = 24, 12, 24  # height of a host's lane; lower if there are more than MANY hosts

BEFORE = "previous release"
# The state of a host after an event, and its CSS class.
STATES = {
    BEFORE: "idle",
    "starting": "starting",
    "standby": "standby",
    "switched": "switched",
    "back": "back",
    "failed": "failed",
    "rolled back": "rolled",
}
OTHER = "other"

STYLE = """
.idle { fill: #dbe1e8 } .starting { fill: #f2b134 } .standby { fill: #8fbcf7 } .switched { fill: #3b82f6 }
.back { fill: #35a56b } .failed { fill: #d93a3a } .rolled { fill: #9966cc } .other { fill: #94a3b8 }
@media (prefers-color-scheme: dark) {
.idle { fill: #333d4b } .starting { fill: #c98a14 } .standby { fill: #2c5591 } .back { fill: #2c8a59 }
}
""".strip()


@dataclass(frozen=True)
class Event:
    """From `at` on, the host is in this state."""

    at: float  # unix seconds
    host: str
    state: str  # one of STATES


def svg(
    title: str, events: Sequence[Event], traffic: Sequence[Second], started: float, finished: float
) -> str:
    """Returns the timeline of one operation. Hosts appear in the order of their first events."""
    finished = max(finished, started + 1.0)
    hosts = list(dict.fromkeys(event.host for event in events))
    lane = LANE if len(hosts) <= MANY else LOW_LANE
    charts = TOP + lane * max(1, len(hosts)) + GAP
    height = charts + 3 * (CHART + GAP) + 14
    across = scale(started, finished)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" '
        f'height="{height}" role="img">',
        f"<title>{safe(title)}</title>",
        f"<style>{drawing.STYLE}\n{STYLE}</style>",
        f'<rect class="page" width="{WIDTH}" height="{height}"/>',
        text(LEFT, 28, title, "title text"),
        text(LEFT, 48, _when(started, finished), "faint"),
        *_legend(events),
        *axis(started, finished, across, TOP - 8, height - 14),
        *_lanes(hosts, events, started, finished, across, lane),
        *_charts(traffic, started, finished, across, charts),
        "</svg>",
    ]
    return "\n".join(parts) + "\n"


def _legend(events: Sequence[Event]) -> Iterator[str]:
    x = float(LEFT)
    for state in dict.fromkeys([BEFORE, *(event.state for event in events)]):
        yield f'<rect class="{_class(state)}" x="{x:.0f}" y="60" width="12" height="12" rx="2"/>'
        label = LABELS.get(state, state)
        yield text(x + 17, 70, label, "text")
        x += 17 + 6.6 * len(label) + 20


def _lanes(
    hosts: Sequence[str],
    events: Sequence[Event],
    started: float,
    finished: float,
    across: Callable[[float], float],
    lane: int,
) -> Iterator[str]:
    if not hosts:
        yield text(LEFT, TOP + 15, "no host was changed", "faint")
    for row, host in enumerate(hosts):
        y = TOP + row * lane
        if lane == LANE:
            yield text(LEFT - 12, y + 15, host, "text end")
        states = sorted((event for event in events if event.host == host), key=lambda event: event.at)
        # The last event only ends the state before it.
        spans = pairwise([Event(started, host, BEFORE), *states, Event(finished, host, "")])
        for event, following in spans:
            x, until = across(event.at), across(following.at)
            # At least two pixels, so that a short state is visible.
            width = max(2.0, round(until - x, 1)) if event.state != BEFORE else round(until - x, 1)
            label = LABELS.get(event.state, event.state)
            title = f"{host}: {label}, {clock(event.at - started)} to {clock(following.at - started)}"
            yield (
                f'<rect class="{_class(event.state)}" x="{x}" y="{y + 2}" width="{width}" '
                f'height="{lane - 4}" rx="2"><title>{safe(title)}</title></rect>'
            )
    if hosts and lane == LOW_LANE:
        yield text(LEFT - 12, TOP + lane * len(hosts) / 2 + 4, f"{len(hosts)} hosts", "text end")


def _charts(
    traffic: Sequence[Second], started: float, finished: float, across: Callable[[float], float], top: int
) -> Iterator[str]:
    # At most one column for two pixels: more would only make the file larger.
    width = max(1, math.ceil((finished - started) / ((END - LEFT) / 2)))
    first = int(started)
    columns: defaultdict[int, list[Second]] = defaultdict(list)
    drawn = [second for second in traffic if first <= second.at <= finished]
    for second in drawn:
        columns[(second.at - first) // width].append(second)
    count = int(finished - first) // width + 1
    requests = [sum(second.requests for second in columns[number]) / width for number in range(count)]
    errors = [float(sum(second.errors for second in columns[number])) for number in range(count)]
    slowest = [max((second.p99_ms for second in columns[number]), default=0.0) for number in range(count)]
    centres = [across(first + (number + 0.5) * width) for number in range(count)]
    per = "per second" if width == 1 else f"per {width} s"
    bar = max(2.0, (END - LEFT) / count - 1)
    for number, (values, name, unit, summary) in enumerate(
        (
            (requests, "requests/s", "", f"{sum(second.requests for second in drawn)} total"),
            (errors, f"errors {per}", "", f"{sum(second.errors for second in drawn)} total"),
            (slowest, "p99, slowest server", " ms", f"max {max(slowest):.0f} ms"),
        )
    ):
        y = top + number * (CHART + GAP)
        top_value = peak(max(values))
        heights = [round(y + CHART - value / top_value * CHART, 1) for value in values]
        yield from frame(y, CHART, name, f"{top_value:g}{unit}")
        yield text(END, y - 6, summary, "faint end")
        points = list(zip(centres, heights, strict=True))
        if name.startswith("errors"):
            yield from (
                f'<rect class="errors" x="{x - bar / 2:.1f}" y="{at}" width="{bar:.1f}" '
                f'height="{y + CHART - at:.1f}"/>'
                for (x, at), value in zip(points, values, strict=True)
                if value
            )
            continue
        if number == 0:
            path = "L".join(f"{x} {at}" for x, at in points)
            yield f'<path class="area" d="M{points[0][0]} {y + CHART}L{path}L{points[-1][0]} {y + CHART}Z"/>'
            yield f'<path class="line" d="M{path}"/>'
        else:
            yield from _line(points, [bool(count) for count in requests])


def _line(points: Sequence[tuple[float, float]], known: Sequence[bool]) -> Iterator[str]:
    """Leaves gaps where there were no requests, because 0 ms would look like the best latency."""
    for has_data, segment in groupby(zip(points, known, strict=True), key=lambda pair: pair[1]):
        if has_data:
            path = [f"{x} {at}" for (x, at), _ in segment]
            # The last point twice, so that a piece of one point is drawn as a dot.
            yield f'<path class="late" stroke-linecap="round" d="M{"L".join([*path, *path[-1:]])}"/>'


def _when(started: float, finished: float) -> str:
    start = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(started))
    return f"{start} UTC, {clock(finished - started)} min"


def _class(state: str) -> str:
    return STATES.get(state, OTHER)
