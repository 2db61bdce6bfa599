"""Which panels an environment has, and their export. The scenario `monitors` runs the queries."""

import json
import re
from pathlib import Path

import pytest
from cluster_fakes import inventory, tiers

from bulkhead.dashboard import grafana
from bulkhead.dashboard.panels import PAGES, Page, pages_of
from bulkhead.errors import SettingsError


def test_missing_tiers_have_no_panels() -> None:
    pages = pages_of(inventory({"load_balancers": ["lb1"], "app_servers": ["app1"], "databases": ["db1"]}))
    assert [page.name for page in pages] == ["requests", "database", "hosts"]
    assert {panel.needs for page in pages for panel in page.panels} == {""}
    assert "queues" in [page.name for page in pages_of(tiers())]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_export_has_every_panel_and_defines_its_variables(page: Page, tmp_path: Path) -> None:
    (file,) = grafana.export([page], tmp_path / "new")
    dashboard = json.loads(file.read_text())
    _alerts, *panels = dashboard["panels"]
    assert [(panel["title"], len(panel["targets"])) for panel in panels] == [
        (panel.title, len(panel.queries)) for panel in page.panels
    ]
    defined = {variable["name"] for variable in dashboard["templating"]["list"]}
    used = set(re.findall(r"\$\{?([a-z_]+)", file.read_text()))
    assert used - {"__range", "__interval", "__rate_interval", "__all"} == defined


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_exported_panels_fit_the_grid_without_overlap(page: Page) -> None:
    boxes = [panel["gridPos"] for panel in grafana.dashboard(page)["panels"]]
    cells = [(box["x"] + x, box["y"] + y) for box in boxes for x in range(box["w"]) for y in range(box["h"])]
    assert len(cells) == len(set(cells))
    assert max(x for x, _ in cells) == 23


def test_filter_applies_to_every_query_of_its_page() -> None:
    for page in (page for page in PAGES if page.label):
        assert all(f"${page.label}" in query.expr for panel in page.panels for query in panel.queries)


def test_export_into_a_file_is_a_settings_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(SettingsError, match=str(tmp_path / "file")):
        grafana.export(PAGES, tmp_path / "file")
