"""The pages as Grafana dashboards, in its classic JSON model."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from string import ascii_uppercase
from typing import Any

from bulkhead.dashboard.data import LINES
from bulkhead.dashboard.panels import OPERATION_STARTS, SCRAPE_SECONDS, Page, Panel, Query
from bulkhead.errors import SettingsError

DATASOURCE = {"type": "prometheus", "uid": "${datasource}"}
WIDTH, CHART_WIDTH, HEIGHT = 24, 8, 8  # in units of Grafana's grid
FIRING = 'count by (severity, alertname) (ALERTS{alertstate="firing", severity=~"critical|warning"})'
# Prometheus has neither the commands nor the silences.
ALERTS = Panel("Alerts, including silenced ones", (Query("Firing", FIRING),), ("severity", "alertname"))


def export(pages: Sequence[Page], directory: Path) -> list[Path]:
    """Writes one file for each page, and returns their paths."""
    files = {directory / f"bulkhead-{page.name}.json": dashboard(page) for page in pages}
    try:
        directory.mkdir(parents=True, exist_ok=True)
        for file, content in files.items():
            file.write_text(json.dumps(content, indent=2) + "\n")
    except OSError as error:
        raise SettingsError(
            f"Cannot write {error.filename or directory}: {error.strerror}.",
            hint="Give --grafana a directory that you can write to.",
        ) from None
    return list(files)


def dashboard(page: Page) -> dict[str, Any]:
    variables: list[dict[str, Any]] = [{"type": "datasource", "name": "datasource", "query": "prometheus"}]
    if page.label:
        variables.append(
            {
                "type": "query",
                "name": page.label,
                "datasource": DATASOURCE,
                "query": f"label_values({page.choices}, {page.label})",
                "refresh": 2,  # when the time range changes
                "sort": 1,
                "multi": True,
                "includeAll": True,
                "allValue": ".*",
                "current": {"text": "All", "value": "$__all"},
            }
        )
    operations = {
        "name": "Operations",
        "datasource": DATASOURCE,
        "enable": True,
        "iconColor": "purple",
        "expr": f"{OPERATION_STARTS} * 1000",
        "useValueForTime": True,  # in milliseconds
        "titleFormat": "{{operation}}",
        "textFormat": "{{summary}}",
    }
    return {
        "uid": f"bulkhead-{page.name}",
        "title": f"Bulkhead: {page.name}",
        "tags": ["bulkhead"],
        "schemaVersion": 39,
        "editable": True,
        "graphTooltip": 1,  # a shared crosshair
        "timezone": "utc",
        "time": {"from": "now-1h", "to": "now"},
        "refresh": "30s",
        "links": [{"type": "dashboards", "title": "Bulkhead", "tags": ["bulkhead"], "keepTime": True}],
        "templating": {"list": variables},
        "annotations": {"list": [operations]},
        "panels": list(_panels([ALERTS, *page.panels])),
    }


def _panels(panels: Sequence[Panel]) -> Iterator[dict[str, Any]]:
    x = y = 0
    for number, panel in enumerate(panels, start=1):
        width = WIDTH if panel.labels else CHART_WIDTH
        if x + width > WIDTH:
            x, y = 0, y + HEIGHT
        yield {
            "id": number,
            "title": panel.title,
            "datasource": DATASOURCE,
            "interval": f"{SCRAPE_SECONDS}s",
            "gridPos": {"x": x, "y": y, "w": width, "h": HEIGHT},
            **(_table(panel) if panel.labels else _chart(panel)),
        }
        x += width


def _chart(panel: Panel) -> dict[str, Any]:
    return {
        "type": "timeseries",
        "description": f"At most {LINES} lines: those with the highest peaks.",
        "targets": [
            {"refId": reference, "expr": query.highest(LINES), "legendFormat": query.name, "range": True}
            for reference, query in zip(ascii_uppercase, panel.queries, strict=False)
        ],
        "fieldConfig": {"defaults": {"unit": panel.queries[0].unit, "min": 0}, "overrides": []},
        "options": {"tooltip": {"mode": "multi", "sort": "desc"}},
    }


def _table(panel: Panel) -> dict[str, Any]:
    queries = dict(zip(ascii_uppercase, panel.queries, strict=False))
    # Grafana adds the reference to a column's name only if there are several queries.
    names = {f"Value #{ref}" if len(queries) > 1 else "Value": query.name for ref, query in queries.items()}
    columns = {
        "excludeByName": {"Time": True},
        "indexByName": {name: index for index, name in enumerate([*panel.labels, *names])},
        "renameByName": names,
    }
    units = [
        {
            "matcher": {"id": "byName", "options": query.name},
            "properties": [{"id": "unit", "value": query.unit}],
        }
        for query in panel.queries
    ]
    return {
        "type": "table",
        "targets": [
            {"refId": reference, "expr": query.expr, "format": "table", "instant": True, "range": False}
            for reference, query in queries.items()
        ],
        "transformations": [{"id": "merge", "options": {}}, {"id": "organize", "options": columns}],
        "fieldConfig": {"defaults": {}, "overrides": units},
        "options": {"sortBy": [{"displayName": panel.queries[0].name, "desc": True}]},
    }
