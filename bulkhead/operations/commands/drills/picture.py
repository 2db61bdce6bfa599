"""Draws a drill as SVG: the owners of each address or the reboots, and below them the requests."""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence

from bulkhead.operations.commands.drills.load import OPENING, STREAM, Sample
from bulkhead.operations.commands.drills.recording import OwnerPeriod, Recording, notable_gap, spans
from bulkhead.operations.commands.drills.verdict import Results
from bulkhead.terminal import drawing
from bulkhead.terminal.drawing import END, GAP, LEFT, WIDTH, frame, peak, safe, scale, text

TOP = 78
LANE, BAR, STRIP = 34, 16, 5  # heights: an address; its owners; where this machine sent its packets
CHART = 96
LATENCY = 150
# More dots would only make the file larger, so some fast responses are left out.
MOST_DOTS = 5000
COLUMNS, LEAST_SECONDS = 120, 0.1
DECADES = (1, 10, 100, 1000, 10_000)
NOBODY, TOO_MANY = "nobody", "two"
OWNERS = 6  # colours; a seventh load balancer reuses the first

STYLE = """
.o0 { fill: #3b82f6 } .o1 { fill: #dd8213 } .o2 { fill: #35a56b } .o3 { fill: #9966cc } .o4 { fill: #0ea5a5 }
.o5 { fill: #b0713a } .nobody { fill: #f6c9c9 } .two { fill: #b3123a } .on { fill: #ffffff; font-weight: 600 }
.dark { fill: #1f2937; font-weight: 600 }
.silent { fill: url(#silence) }
.gap { fill: #d93a3a; fill-opacity: 0.10 }
.fault { stroke: #d93a3a; stroke-width: 1.6; stroke-dasharray: 5 3 }
.faultword { fill: #c22f2f; font-weight: 600 }
.heal { stroke: #2c8a59; stroke-width: 1.6; stroke-dasharray: 5 3 }
.healword { fill: #24784c; font-weight: 600 }
.dot { fill: #2563eb; fill-opacity: 0.55 } .kept { fill: #0ea5a5; fill-opacity: 0.55 }
.bad { stroke: #d93a3a; stroke-width: 1.8; fill: none } .bold { font-weight: 600 }
@media (prefers-color-scheme: dark) {
.nobody { fill: #6b2b2b } .faultword { fill: #ff8f8f } .healword { fill: #6fd3a0 } .dot { fill: #6aa5ff }
}
""".strip()


def svg(recording: Recording, started: float, finished: float, *, label: str, finer: bool = False) -> str:
    """The time from `started` to `finished` (unix seconds). `finer`: the axis may show tenths of a second."""
    x_of = scale(started, finished)
    charts, errors, latency, bottom = _rows(len(recording.addresses))
    return _document(
        label,
        bottom,
        *_axis(recording, started, finished, x_of, bottom, finer),
        *_shade(recording, started, finished, x_of, bottom),
        *_lanes(recording, started, finished, x_of),
        *_rates(recording.samples, started, finished, x_of, charts, errors),
        *_latency(recording.samples, started, finished, x_of, latency),
        *_moments(recording, started, finished, x_of, bottom),
    )


def reboots_svg(results: Results, *, label: str) -> str:
    """An acceptance test, with a lane for each reboot."""
    started, finished, samples = results.started, results.finished, results.counted
    x_of = scale(started, finished)
    charts, errors, latency, bottom = _rows(len(results.reboots))
    lanes = []
    for row, reboot in enumerate(results.reboots):
        x, y = x_of(reboot.started), TOP + row * LANE
        box = f'x="{x}" y="{y}" width="{max(1.5, x_of(reboot.returned) - x):.1f}" height="{BAR}" rx="2"'
        lanes.append(text(LEFT - 12, y + 12, reboot.host, "text end bold"))
        lanes.append(f'<rect class="o{row % OWNERS}" {box}/>')
    return _document(
        label,
        bottom,
        *drawing.axis(started, finished, x_of, TOP - 6, bottom + 17),
        *lanes,
        *_rates(samples, started, finished, x_of, charts, errors),
        *_latency(samples, started, finished, x_of, latency),
    )


def _rows(lanes: int) -> tuple[int, int, int, int]:
    """The tops of the charts of responses, failures and latency, and the bottom of the last one."""
    charts = TOP + LANE * lanes + GAP
    errors = charts + CHART + GAP
    latency = errors + CHART // 2 + GAP
    return charts, errors, latency, latency + LATENCY


def _document(label: str, bottom: int, *shapes: str) -> str:
    height = bottom + 22
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" role="img">',
        f"<title>{safe(label)}</title>",
        f"<style>{drawing.STYLE}\n{STYLE}</style>",
        '<defs><pattern id="silence" width="6" height="6" patternUnits="userSpaceOnUse" '
        'patternTransform="rotate(45)"><rect width="6" height="6" fill="#ffffff" fill-opacity="0.5"/>'
        '<rect width="3" height="6" fill="#ffffff" fill-opacity="0.35"/></pattern></defs>',
        f'<rect class="page" width="{WIDTH}" height="{height}"/>',
        text(LEFT, 22, label, "text title"),
        *shapes,
        "</svg>",
    ]
    return "\n".join(parts) + "\n"


def colours(recording: Recording) -> Mapping[str, str]:
    """The CSS class of each load balancer, the same in every picture of a drill."""
    return {name: f"o{number % OWNERS}" for number, name in enumerate(recording.balancers)}


def _axis(
    recording: Recording,
    start: float,
    end: float,
    x_of: Callable[[float], float],
    bottom: float,
    finer: bool,
) -> Iterator[str]:
    """Seconds before and after the fault."""
    steps = (0.1, 0.2, 0.25, 0.5, 1, 2, 5) if finer else (1, 2, 5, 10, 15, 30, 60, 120, 300, 600)
    step = next((step for step in steps if step >= (end - start) / 14), steps[-1])
    first = math.ceil((start - recording.fault_at) / step)
    for number in range(first, math.floor((end - recording.fault_at) / step) + 1):
        x = x_of(recording.fault_at + number * step)
        yield f'<path class="grid" d="M{x} {TOP - 6}V{bottom}"/>'
        label = f"{number * step:+g} s" if number else "0"
        yield text(x, bottom + 17, label, "faint middle small")


def _shade(
    recording: Recording, start: float, end: float, x_of: Callable[[float], float], bottom: float
) -> Iterator[str]:
    worst = notable_gap(recording)
    if worst is None:
        return
    x, until = x_of(max(start, worst[1])), x_of(min(end, worst[2]))
    if until > x:
        box = f'x="{x}" y="{TOP - 6}" width="{max(1.0, until - x):.1f}" height="{bottom - TOP + 6}"'
        yield f'<rect class="gap" {box}/>'


def _moments(
    recording: Recording, start: float, end: float, x_of: Callable[[float], float], bottom: float
) -> Iterator[str]:
    """The moments of the fault and of its end. Drawn last, so that they are on top."""
    for at, caption, style, anchor in (
        (recording.fault_at, recording.moments[0], "fault", "end"),
        (recording.healed_at, recording.moments[1], "heal", ""),
    ):
        if start <= at <= end:
            x = x_of(at)
            yield f'<path class="{style}" d="M{x} 40V{bottom}"/>'
            yield text(x + (-6 if anchor else 6), 50, caption, f"{style}word {anchor}")
    worst = notable_gap(recording)
    if worst is not None and start <= worst[1] <= end:
        name, since, until = worst
        label = f"{name}: no response for {(until - since) * 1000:.0f} ms"
        yield text(x_of(min(end, until)) + 5, 67, label, "faultword")


def _lanes(recording: Recording, start: float, end: float, x_of: Callable[[float], float]) -> Iterator[str]:
    classes = colours(recording)
    for row, vip in enumerate(recording.addresses):
        y = TOP + row * LANE
        yield text(LEFT - 12, y + 11, vip.name, "text end bold")
        yield text(LEFT - 12, y + 24, vip.address, "faint end small")
        for span in spans(recording, vip.address):
            yield from _span(span, recording, start, end, x_of, y, classes, vip.name)
        yield from _strip(recording, vip.address, start, end, x_of, y + BAR + 2, classes)


def _span(
    span: OwnerPeriod,
    recording: Recording,
    start: float,
    end: float,
    x_of: Callable[[float], float],
    y: float,
    classes: Mapping[str, str],
    name: str,
) -> Iterator[str]:
    if span.finished <= start or span.started >= end:
        return
    x, until = x_of(span.started), x_of(span.finished)
    width = max(1.5, round(until - x, 1))
    style = classes[span.owners[0]] if len(span.owners) == 1 else TOO_MANY if span.owners else NOBODY
    label = " and ".join(span.owners) or NOBODY
    if span.silent:
        label += ", silent"
    since = span.started - recording.fault_at
    title = f"{name}: {label}, from {since:+.2f} s for {span.seconds:.2f} s"
    box = f'x="{x}" y="{y}" width="{width}" height="{BAR}" rx="2"'
    yield f'<rect class="{style}" {box}><title>{safe(title)}</title></rect>'
    if span.silent:
        yield f'<rect class="silent" {box}/>'
    if width > 7 * len(label) + 10:
        yield text(x + 7, y + 12, label, "on small" if span.owners and not span.silent else "dark small")


def _strip(
    recording: Recording,
    address: str,
    start: float,
    end: float,
    x_of: Callable[[float], float],
    y: float,
    classes: Mapping[str, str],
) -> Iterator[str]:
    """Where this machine sent its packets."""
    paths = sorted((path for path in recording.reached if path.address == address), key=lambda path: path.at)
    for number, path in enumerate(paths):
        last = paths[number + 1].at if number + 1 < len(paths) else recording.finished
        if path.host in classes and last > start and path.at < end:
            x, until = x_of(path.at), x_of(last)
            label = f"packets for {address} go to {path.host} from {path.at - recording.fault_at:+.2f} s"
            yield (
                f'<rect class="{classes[path.host]}" fill-opacity="0.5" x="{x}" y="{y}" '
                f'width="{max(1.0, until - x):.1f}" height="{STRIP}"><title>{safe(label)}</title></rect>'
            )


def _rates(
    samples: Sequence[Sample],
    start: float,
    end: float,
    x_of: Callable[[float], float],
    top: float,
    below: float,
) -> Iterator[str]:
    columns = max(1, min(COLUMNS, round((end - start) / LEAST_SECONDS)))
    width = (end - start) / columns
    succeeded, failed = [0] * columns, [0] * columns
    for sample in samples:
        if start <= sample.finished < end:
            column = min(columns - 1, int((sample.finished - start) / width))
            (succeeded if sample.good else failed)[column] += 1
    rates = [count / width for count in succeeded]
    highest = peak(max(rates))
    yield from frame(top, CHART, "responses/s", f"{highest:g}")
    points = [
        f"{x} {round(top + CHART - rate / highest * CHART, 1)}"
        for number, rate in enumerate(rates)
        for x in (x_of(start + number * width), x_of(start + (number + 1) * width))
    ]
    yield f'<path class="area" d="M{LEFT} {top + CHART}L{"L".join(points)}L{END} {top + CHART}Z"/>'
    yield f'<path class="line" d="M{"L".join(points)}"/>'
    yield text(END, top - 6, f"{sum(succeeded)} succeeded", "faint end small")
    height = CHART // 2
    most = peak(max(failed))
    yield from frame(below, height, "failed", f"{most:g}")
    yield text(END, below - 6, f"{sum(failed)} failed", "faint end small")
    bar = (END - LEFT) / columns
    for number, count in enumerate(failed):
        if count:
            bar_height = count / most * height
            x = x_of(start + number * width)
            yield (
                f'<rect class="errors" x="{x}" y="{below + height - bar_height:.1f}" width="{bar:.1f}" '
                f'height="{bar_height:.1f}"/>'
            )


def _latency(
    samples: Sequence[Sample], start: float, end: float, x_of: Callable[[float], float], top: float
) -> Iterator[str]:
    """A dot for each request at its start time; a cross if it failed."""
    drawn = [sample for sample in samples if start <= sample.at < end and sample.kind != STREAM]
    low, high = 1.0, max([100.0, *(sample.milliseconds for sample in drawn)]) * 1.1

    def y_of(milliseconds: float) -> float:
        share = math.log(max(low, milliseconds) / low) / math.log(high / low)
        return round(top + LATENCY - share * LATENCY, 1)

    for decade in DECADES:
        if low <= decade < high:
            yield f'<path class="grid" d="M{LEFT} {y_of(decade)}H{END}"/>'
            label = f"{decade} ms" if decade < 1000 else f"{decade // 1000} s"
            yield text(LEFT - 12, y_of(decade) + 4, label, "faint end small")
    yield text(LEFT - 76, top + LATENCY / 2 + 4, "latency", "text end")
    yield f'<circle class="dot" cx="{LEFT + 4}" cy="{top - 10}" r="3"/>'
    yield text(LEFT + 12, top - 6, "new connection", "faint small")
    yield f'<circle class="kept" cx="{LEFT + 114}" cy="{top - 10}" r="3"/>'
    yield text(LEFT + 122, top - 6, "kept connection", "faint small")
    yield _cross(LEFT + 224, top - 10)
    yield text(LEFT + 233, top - 6, "failed", "faint small")
    for sample in _thinned(drawn):
        x, y = x_of(sample.at), y_of(sample.milliseconds)
        if sample.good:
            yield f'<circle class="{"dot" if sample.kind in OPENING else "kept"}" cx="{x}" cy="{y}" r="2.2"/>'
        else:
            yield _cross(x, y)


def _thinned(samples: Sequence[Sample]) -> Sequence[Sample]:
    """All slow and failed requests, and as many of the others as fit."""
    if len(samples) <= MOST_DOTS:
        return samples
    ordered = sorted(samples, key=lambda sample: (sample.good, -sample.milliseconds))
    slowest = ordered[: MOST_DOTS // 2]
    rest = ordered[MOST_DOTS // 2 :]
    return [*slowest, *rest[:: math.ceil(len(rest) / (MOST_DOTS // 2))]]


def _cross(x: float, y: float) -> str:
    return f'<path class="bad" d="M{x - 3:g} {y - 3:g}l6 6m0 -6l-6 6"/>'
