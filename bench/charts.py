"""Draws the SVG charts in bench/results."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape

# Mid-tones with enough contrast on white and on dark pages, so the chart needs no background.
COLORS = ("#2f81f7", "#d9730d", "#1a9e77", "#b05fd3", "#c9485b")
TEXT_COLOR = "#767d86"
WIDTH, BAR_LEFT, BAR_WIDTH = 760, 210, 430
ROW, GAP = 16, 10


@dataclass(frozen=True)
class Panel:
    """Bars on one linear scale that starts at 0. `groups` maps a label to each series' value."""

    title: str
    groups: Mapping[str, Mapping[str, float]]
    value_format: str = "{:,.0f}"


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def _bar(x: float, y: float, width: float, color: str) -> str:
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.1f}" height="{ROW - 3}" fill="{color}"/>'


def bar_chart(panels: Sequence[Panel]) -> str:
    """Returns an SVG of grouped horizontal bars. A series has the same color in every panel."""
    names = dict.fromkeys(name for panel in panels for bars in panel.groups.values() for name in bars)
    if len(names) > len(COLORS):
        raise ValueError(f"A chart holds at most {len(COLORS)} series, not {len(names)}.")
    colors = dict(zip(names, COLORS, strict=False))
    shapes: list[str] = []
    x, y = GAP, GAP
    for name, color in colors.items():
        width = 3 * ROW + 7 * len(name)
        if x + width > WIDTH:
            x, y = GAP, y + ROW + GAP
        shapes += [_bar(x, y, ROW - 3, color), text(x + ROW + 2, y + 11, name)]
        x += width
    y += ROW + GAP
    for panel in panels:
        shapes.append(text(GAP, y + ROW, panel.title, ' font-size="15" font-weight="bold"'))
        y += 2 * ROW
        largest = max((value for bars in panel.groups.values() for value in bars.values()), default=0)
        for label, bars in panel.groups.items():
            shapes.append(text(BAR_LEFT - GAP, y + ROW * len(bars) / 2 + 3, label, ' text-anchor="end"'))
            for name, value in bars.items():
                length = max(2, BAR_WIDTH * value / (largest or 1))  # a zero still shows its color
                shapes.append(_bar(BAR_LEFT, y, length, colors[name]))
                shapes.append(text(BAR_LEFT + length + 6, y + 11, panel.value_format.format(value)))
                y += ROW
            y += GAP
    return document("; ".join(panel.title for panel in panels), shapes, y)


def document(title: str, shapes: Sequence[str], height: int) -> str:
    header = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
        f'viewBox="0 0 {WIDTH} {height}" '
        f'role="img" font-family="sans-serif" font-size="13" fill="{TEXT_COLOR}">'
    )
    return "\n".join([header, f"<title>{escape(title)}</title>", *shapes, "</svg>", ""])
