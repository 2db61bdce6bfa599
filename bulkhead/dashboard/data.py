"""Reads alerts and panels from a monitor, in the form that static/dashboard.js draws."""

import contextlib
import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.monitors import Monitor, Request, Response
from bulkhead.config.tiers import PROMETHEUS
from bulkhead.dashboard.panels import SCRAPE_SECONDS, Page, Panel
from bulkhead.errors import Error, FailedError
from bulkhead.terminal.streams import typed_again

POINTS = 240  # in a line
LINES = 8  # in a chart; more cannot be told apart
ROWS = 500
QUERY_TIMEOUT = "10s"

Result = list[dict[str, Any]]


@dataclass(frozen=True)
class View:
    """What the operator has selected."""

    page: Page
    seconds: int
    end: int | None = None  # None: now
    only: str = ""  # a value of the page's label


@dataclass(frozen=True)
class Clock:
    now: int  # on the monitor, because the operator's clock may be wrong
    age: float | None  # of the latest sample; None if it is older than Prometheus looks back


def clock(monitor: Monitor) -> Clock:
    (sample,) = monitor.prometheus("query", query="time() - max(timestamp(up)) or vector(-1)")["result"]
    now, age = sample["value"]
    return Clock(int(now), None if age == "-1" else float(age))


def alerts(monitor: Monitor) -> dict[str, Any]:
    """Alertmanager's alerts, the most urgent first."""
    rows, operations, heartbeat = [], [], False
    for alert in monitor.alertmanager("alerts"):
        labels, annotations, status = alert["labels"], alert["annotations"], alert["status"]
        name = labels.get("alertname", "")
        if name == "Heartbeat":
            heartbeat = True
        elif name == "OperationRunning":
            operations.append(labels.get("operation", "An operation"))
        elif labels.get("severity") != "none":  # those only suppress other alerts
            rows.append(
                {
                    "severity": labels.get("severity", ""),
                    "muted": "silenced"
                    if status["silencedBy"]
                    else "suppressed"
                    if status["inhibitedBy"]
                    else "",
                    "since": alert["startsAt"],
                    "summary": annotations.get("summary") or name,
                    "command": typed_again(annotations.get("command", "")),
                    "runbook": annotations.get("runbook_url", ""),
                }
            )
    rows.sort(
        key=lambda row: (bool(row["muted"]), row["severity"] != "critical", row["since"], row["summary"])
    )
    return {"alerts": rows, "operations": _still_running(monitor, set(operations)), "heartbeat": heartbeat}


def _still_running(monitor: Monitor, operations: set[str]) -> list[str]:
    """OperationRunning outlasts its operation by two minutes."""
    if operations:
        with contextlib.suppress(Error):  # the alerts must not depend on Prometheus
            samples = monitor.prometheus("query", query="bulkhead_operation_running")["result"]
            return sorted(operations & {sample["metric"].get("operation") for sample in samples})
    return []


def expand(expr: str, view: View, step: int) -> str:
    """The query with Grafana's variables replaced."""
    values = {
        "__range": f"{view.seconds}s",
        "__interval": f"{step}s",
        "__rate_interval": f"{max(step + SCRAPE_SECONDS, 4 * SCRAPE_SECONDS)}s",
        # Escaped twice: it is a regular expression inside a string.
        view.page.label: json.dumps(re.escape(view.only), ensure_ascii=False)[1:-1] or ".*",
    }
    return re.sub(r"\$(\w+)", lambda match: values.get(match[1], match[0]), expr)


def page(monitor: Monitor, view: View, now: int) -> dict[str, Any]:
    """All panels of a page, the operations in its time range, and the choices of its filter."""
    step = math.ceil(view.seconds / POINTS / SCRAPE_SECONDS) * SCRAPE_SECONDS
    end = min(view.end or now, now)
    times = range(end - view.seconds // step * step, end + 1, step)

    def instant(expr: str, at: int = end) -> Request:
        parameters = {"query": expand(expr, view, step), "time": at, "timeout": QUERY_TIMEOUT}
        return Request("/api/v1/query", parameters)

    def over_time(expr: str) -> Request:
        parameters = {"start": times[0], "end": end, "step": step, "timeout": QUERY_TIMEOUT}
        return Request("/api/v1/query_range", {"query": expand(expr, view, step), **parameters})

    # An operation's metrics appear after it starts, so they are read up to now.
    ledger = f"last_over_time(bulkhead_operation_%s_timestamp_seconds[{now - times[0] + 1}s])"
    requests = [
        instant(f"max by (operation, id, summary) ({ledger % 'start'})", now),
        instant(f"max by (id) ({ledger % 'end'})", now),
        instant("max(bulkhead_operation_running) == 1", now),
        instant(f"group by ({view.page.label}) ({view.page.choices or 'vector(0)'})"),
    ]
    for panel in view.page.panels:
        # One more line than a chart shows reveals whether some are left out.
        requests += [
            instant(q.expr) if panel.labels else over_time(q.highest(LINES + 1)) for q in panel.queries
        ]
    responses = iter(monitor.send(PROMETHEUS, requests))
    starts, ends, running, choices = (_result(next(responses)) for _ in range(4))
    marks = _marks(starts, ends, running, now)
    return {
        "times": list(times),
        "operations": [mark for mark in marks if mark["start"] <= end and mark["end"] >= times[0]],
        "choices": sorted(value for series in choices for value in series["metric"].values()),
        "panels": [
            _panel(panel, [next(responses) for _ in panel.queries], times) for panel in view.page.panels
        ],
    }


def _result(response: Response) -> Result:
    try:
        body = json.loads(response.text)
    except ValueError:
        body = {"error": response.text.strip()}
    if response.status != 200:
        raise FailedError(f"Prometheus returned {response.status}: {body.get('error', '')[:300]}")
    result: Result = body["data"]["result"]
    return result


def _number(text: str) -> float | None:
    """None for NaN and infinity, which JSON lacks."""
    value = float(text)
    return value if math.isfinite(value) else None


def _marks(starts: Result, ends: Result, running: Result, now: int) -> list[dict[str, Any]]:
    """Operations, oldest first. One that was interrupted has no duration."""
    ended = {series["metric"].get("id"): float(series["value"][1]) for series in ends}
    marks: list[dict[str, Any]] = []
    for series in sorted(starts, key=lambda series: float(series["value"][1]), reverse=True):
        labels, start = series["metric"], float(series["value"][1])
        is_running = running and not marks  # only the latest can hold the lock
        marks.append(
            {
                "name": labels.get("operation", ""),
                "summary": labels.get("summary", ""),
                "start": start,
                "end": ended.get(labels.get("id"), now if is_running else start),
            }
        )
    return marks[::-1]


def _panel(panel: Panel, responses: Sequence[Response], times: range) -> dict[str, Any]:
    frame = {"title": panel.title, "table": bool(panel.labels)}
    try:
        results = [_result(response) for response in responses]
    except FailedError as error:
        return frame | {"error": error.message}
    return frame | (_table(panel, results) if panel.labels else _chart(panel, results, times))


def _chart(panel: Panel, results: Sequence[Result], times: range) -> dict[str, Any]:
    lines = {}
    for query, result in zip(panel.queries, results, strict=True):
        for series in result:
            samples = {at: _number(value) for at, value in series["values"]}
            if any(value is not None for value in samples.values()):
                lines[_legend(query.name, series["metric"])] = [samples.get(at) for at in times]
    peaks = {name: max(value or 0 for value in values) for name, values in lines.items()}
    shown, note = sorted(lines, key=lambda name: -peaks[name]), ""
    if len(shown) > LINES and peaks[shown[LINES]]:
        shown, note = shown[:LINES], f"{LINES} highest"
    elif len(shown) > LINES:  # which of the lines at zero Prometheus returns is random
        lines.setdefault("all", lines[shown[0]])
        shown = [name for name in shown if peaks[name]] or ["all"]
        note = "others are 0" if any(peaks.values()) else ""
    return {
        "unit": panel.queries[0].unit,
        "lines": [{"name": name, "values": lines[name]} for name in shown],
        "note": note,
    }


def _legend(template: str, labels: Mapping[str, str]) -> str:
    return re.sub(r"\{\{(\w+)\}\}", lambda match: labels.get(match[1], ""), template)


def _table(panel: Panel, results: Sequence[Result]) -> dict[str, Any]:
    rows: dict[tuple[str, ...], list[float | None]] = {}
    for column, result in enumerate(results):
        for series in result:
            key = tuple(series["metric"].get(label, "") for label in panel.labels)
            rows.setdefault(key, [None] * len(results))[column] = _number(series["value"][1])
    highest = sorted(rows, key=lambda key: ([-(value or 0) for value in rows[key]], key))[:ROWS]
    return {
        "columns": [
            *({"name": label.capitalize()} for label in panel.labels),
            *({"name": query.name, "unit": query.unit} for query in panel.queries),
        ],
        "rows": [[*key, *rows[key]] for key in highest],
        "note": f"{ROWS} highest of {len(rows)}" if len(rows) > ROWS else "",
    }
