"""A drill's report: one self-contained HTML file that follows the reader's light or dark theme."""

import re
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import jinja2

from bulkhead.config.inventory import Inventory, store_of
from bulkhead.operations.commands.drills import picture
from bulkhead.operations.commands.drills import recording as measured
from bulkhead.operations.commands.drills.budgets import Measurement, by_kind
from bulkhead.operations.commands.drills.picture import colours, svg
from bulkhead.operations.commands.drills.recording import Recording
from bulkhead.operations.commands.drills.verdict import Results
from bulkhead.operations.releases.old_files import newest_only

# The second chart's margins in seconds: before the fault, after the gap, and the minimum after the fault.
NEAR_BEFORE, NEAR_AFTER, NEAR_LEAST = 0.6, 1.0, 2.4
REPORTS, KEPT_REPORTS = "drills", 50  # up to 2 MB each

STYLE = """
:root { color-scheme: light dark }
body { font: 15px/1.45 system-ui, -apple-system, "Segoe UI", Roboto, "DejaVu Sans", sans-serif;
margin: 28px auto; max-width: 1120px; padding: 0 20px; background: #ffffff; color: #1f2937 }
h1 { font-size: 22px; margin: 0 } h2 { font-size: 16px; margin: 30px 0 8px } p { margin: 4px 0 }
.faint { color: #6b7280 } svg { width: 100%; height: auto; display: block }
.head { display: flex; gap: 18px; align-items: center; flex-wrap: wrap }
.badge { border-radius: 5px; padding: 3px 11px; font-weight: 650; color: #ffffff; white-space: nowrap }
.kept { background: #2c8a59 } .exceeded { background: #c22f2f }
.figures { display: flex; gap: 14px; flex-wrap: wrap; margin: 18px 0 6px }
.figure { border: 1px solid #e5e7eb; border-radius: 7px; padding: 9px 15px; min-width: 128px }
.figure b { display: block; font-size: 23px; font-weight: 650 } .over b { color: #c22f2f }
table { border-collapse: collapse } td, th { padding: 4px 18px 4px 0; text-align: left; vertical-align: top }
th { font-weight: 600; color: #6b7280 } td.number { text-align: right; font-variant-numeric: tabular-nums }
.swatch { display: inline-block; width: 12px; height: 12px; border-radius: 2px; margin: 0 5px 0 14px }
td.name { white-space: nowrap } td.lines { white-space: pre-line }
.swatch:first-child { margin-left: 0 }
@media (prefers-color-scheme: dark) {
body { background: #14181f; color: #e5e7eb } .faint, th { color: #9aa4b2 } .figure { border-color: #2b3340 }
.over b { color: #ff8f8f } }
""".strip()
SWATCHES = dict(re.findall(r"[.](\w+) { fill: (#\w+)", picture.STYLE.partition("@media")[0]))


@dataclass(frozen=True)
class Report:
    name: str  # of the fault
    environment: str
    what: str  # what was done to which load balancer
    undone: str
    load: str
    recording: Recording
    lines: Sequence[Measurement]

    @property
    def kept(self) -> bool:
        return all(line.kept for line in self.lines)

    def __str__(self) -> str:
        return "\n".join(describe(line) for line in self.lines)


def write(inventory: Inventory, name: str, at: float, text: str) -> Path:
    folder = store_of(inventory) / REPORTS
    folder.mkdir(parents=True, exist_ok=True)
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(at))
    file = folder / f"{stamp}-{name}.html"
    file.write_text(text, encoding="utf-8")
    return file


def save(inventory: Inventory, name: str, at: float, text: str, say: Callable[[str], None]) -> None:
    """Writes the report and removes old ones. An error is only printed, because the drill still has to move
    the addresses back, and the figures are on the screen and in the ledger."""
    try:
        say(f"Report: {write(inventory, name, at, text)}")
    except OSError as error:
        say(f"The report could not be written: {error}")
    try:
        newest_only(store_of(inventory) / REPORTS, "*.html", KEPT_REPORTS)
    except OSError as error:
        say(f"Old reports were not removed: {error}")


def describe(line: Measurement) -> str:
    """A measurement as one line of text."""
    mark = "ok" if line.kept else "!!"
    more = f" ({line.more})" if line.more else ""
    measured, limit = number(line.measured, line.unit), number(line.limit, line.unit)
    return f"{mark} {line.what}: {measured}, at most {limit}{more}"


def number(value: float, unit: str) -> str:
    return f"{value:g} {unit}".rstrip()


def html(report: Report) -> str:
    recording = report.recording
    title = f"Drill {report.name}, {report.environment}"
    when = _utc(recording.fault_at)
    # Repeated in the chart, because people copy the chart alone.
    label = f"{title}: {recording.struck}, {when}"
    legend = [*colours(recording).items(), ("no owner", picture.NOBODY), ("split-brain", picture.TOO_MANY)]
    return _render(
        "page.html.j2",
        report=report,
        title=title,
        when=when,
        legend=[(name, SWATCHES[style]) for name, style in legend],
        whole=svg(recording, recording.started, recording.finished, label=label),
        near=_near(recording, label),
        requests=Counter(sample.kind for sample in measured.since_fault(recording, recording.samples)),
        failed=measured.failed(recording),
        cut=measured.broken(recording),
        elsewhere=measured.broken(recording, recording.elsewhere()),
        struck=[vip.name for vip in recording.addresses if recording.before[vip.name] == recording.struck],
        number=number,
        by_kind=by_kind,
    )


def acceptance_html(results: Results) -> str:
    title, when = f"Acceptance test, {results.environment}", _utc(results.started)
    timeline = picture.reboots_svg(results, label=f"{title}: {when}")
    return _render("acceptance.html.j2", results=results, title=title, when=when, timeline=timeline)


def _utc(at: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(at))


def _render(template: str, **values: object) -> str:
    templates = jinja2.Environment(
        loader=jinja2.FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        keep_trailing_newline=True,
    )
    return templates.get_template(template).render(style=STYLE, **values)


def _near(recording: Recording, label: str) -> str | None:
    """A second chart of the time around the fault, unless that is most of the drill."""
    worst = measured.notable_gap(recording)
    start = max(recording.started, recording.fault_at - NEAR_BEFORE)
    end = recording.fault_at + NEAR_LEAST
    # The longest gap may be at another time; then this chart leaves it out.
    if worst is not None and worst[1] < end:
        end = max(end, worst[2] + NEAR_AFTER)
    end = min(end, recording.finished)
    if end - start >= (recording.finished - recording.started) * 0.8:
        return None
    return svg(recording, start, end, label=f"{label}: around the fault", finer=True)
