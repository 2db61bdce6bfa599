"""Shared by the SVG charts of operations: size, colours, time axis, text."""

import math
from collections.abc import Callable, Iterator, Sequence
from xml.sax.saxutils import escape

WIDTH = 1120
LEFT, RIGHT = 150, 24
END = WIDTH - RIGHT
CHART, GAP = 84, 34
TICKS = 8  # at most, on the time axis
STEPS = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600)

STYLE = """
.page { fill: #ffffff } .text { fill: #1f2937 } .faint { fill: #6b7280 }
.grid { stroke: #e5e7eb; stroke-width: 1; fill: none }
.area { fill: #3b82f6; fill-opacity: 0.22 } .line { fill: none; stroke: #2563eb; stroke-width: 1.6 }
.errors { fill: #d93a3a } .late { fill: none; stroke: #9966cc; stroke-width: 1.6 }
text { font: 12px system-ui, -apple-system, "Segoe UI", Roboto, "DejaVu Sans", sans-serif }
.title { font-size: 17px; font-weight: 600 } .end { text-anchor: end } .middle { text-anchor: middle }
.small { font-size: 11px }
@media (prefers-color-scheme: dark) {
.page { fill: #14181f } .text { fill: #e5e7eb } .faint { fill: #9aa4b2 } .grid { stroke: #2b3340 }
.line { stroke: #6aa5ff } .late { stroke: #b794e0 }
}
""".strip()


def scale(started: float, finished: float) -> Callable[[float], float]:
    def across(at: float) -> float:
        share = (min(max(at, started), finished) - started) / (finished - started)
        return round(LEFT + share * (END - LEFT), 1)

    return across


def axis(
    started: float, finished: float, across: Callable[[float], float], top: float, bottom: float
) -> Iterator[str]:
    """The time axis: vertical grid lines, with labels at the bottom."""
    step = round_step((finished - started) / TICKS, STEPS)
    for number in range(math.floor((finished - started) / step) + 1):
        x = across(started + number * step)
        yield f'<path class="grid" d="M{x} {top:g}V{bottom - 14}"/>'
        yield text(x, bottom, clock(number * step), "faint middle")


def frame(y: float, height: float, name: str, top: str) -> Iterator[str]:
    """The frame of a chart: upper and lower line with their values, and the chart's name."""
    yield f'<path class="grid" d="M{LEFT} {y}H{END}M{LEFT} {y + height}H{END}"/>'
    yield text(LEFT - 12, y + 5, top, "faint end small")
    yield text(LEFT - 12, y + height, "0", "faint end small")
    yield text(LEFT - 12, y + height / 2 + 4, name, "text end")


def peak(value: float) -> float:
    """The maximum of a scale: the next round number, at least 1."""
    if value <= 1:
        return 1.0
    power = 10.0 ** math.floor(math.log10(value))
    return next(step * power for step in (1, 1.5, 2, 3, 4, 5, 6, 8, 10) if step * power >= value)


def round_step(wanted: float, steps: Sequence[int]) -> int:
    hours = 3600
    return next((step for step in steps if step >= wanted), math.ceil(wanted / hours) * hours)


def clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"


def text(x: float, y: float, content: str, style: str) -> str:
    return f'<text class="{style}" x="{x:g}" y="{y:g}">{safe(content)}</text>'


def safe(content: str) -> str:
    """Escapes text for XML. Replaces control characters, which XML does not allow."""
    return escape("".join(character if character.isprintable() else " " for character in content))
