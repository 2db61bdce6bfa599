"""Pending updates and reboots in `bulkhead status`."""

import json
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import facts, inventory

from bulkhead.node import updates
from bulkhead.node.probes import node
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import Updates
from bulkhead.status.report import HEALTHY, View
from bulkhead.status.view import view
from tests.unit.status.test_status import shown

CURRENT = Updates(lists_age_seconds=3600, packages=[], security=[])


def status(**reports: Updates | None) -> View:
    nodes = {name: replace(host, updates=reports.get(name, CURRENT)) for name, host in facts().nodes.items()}
    return view(inventory(), facts(**nodes))


@pytest.mark.parametrize(
    ("changes", "code", "hint"),
    [
        ({"security": ["openssl"]}, "security_updates_pending", "bulkhead patch db2"),
        ({"reboot_reasons": ["requested by dbus"]}, "reboot_pending", "bulkhead patch db2"),
        ({"lists_age_seconds": 8 * 86400}, "package_lists_stale", "bulkhead patch db2"),
        ({"lists_age_seconds": None}, "package_lists_stale", "bulkhead patch db2"),
        ({"security": None, "error": "broken"}, "update_check_failed", "apt-get --simulate upgrade"),
        ({"security": None}, "update_check_running", "bulkhead status"),
    ],
)
def test_notice_leaves_the_cluster_healthy(changes: dict[str, Any], code: str, hint: str) -> None:
    report = status(db2=replace(CURRENT, **changes))
    data = json.loads(json.dumps(report.data()))
    assert (data["exit_code"], data["findings"]) == (HEALTHY, [])
    (notice,) = data["notices"]
    assert (notice["code"], notice["severity"], notice["subject"]) == (code, "notice", "db2")
    assert notice["hint"].endswith(hint)
    assert all(text in shown(report) for text in ("HEALTHY", "NOTICES", notice["hint"]))


def test_other_updates_are_only_in_the_json() -> None:
    report = status(db2=replace(CURRENT, packages=["sed"]))
    assert report.data()["updates"]["db2"]["packages"] == ["sed"]
    assert report.notices == ()


def test_hosts_share_one_notice_that_fits_the_screen() -> None:
    pending = replace(CURRENT, security=[f"libpackage{number}" for number in range(40)])
    report = status(app1=pending, app2=pending)
    assert [(notice.subject, notice.hint) for notice in report.notices] == [("app1,app2", "bulkhead patch")]
    assert max(map(len, shown(report).splitlines())) <= 80


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        (
            [updates.Update("sed", "1", "2", False), updates.Update("curl", "1", "2", True)],
            {"packages": ["sed", "curl"], "security": ["curl"]},
        ),
        (None, {}),
        (RuntimeError("broken"), {"error": "broken"}),
    ],
)
def test_probe_reports_reboots_whatever_apt_does(
    monkeypatch: pytest.MonkeyPatch, result: object, expected: dict[str, Any]
) -> None:
    def cached_pending(_seconds: float) -> object:
        if isinstance(result, Exception):
            raise result
        return result

    monkeypatch.setattr(updates, "cached_pending", cached_pending)
    monkeypatch.setattr(updates, "reboot_reasons", lambda: ["kernel"])
    monkeypatch.setattr(updates, "lists_age_seconds", lambda: 5)
    report = parse_node("db1", {"parts": {"updates": node.updates({})}, "errors": {}})
    assert report.updates == Updates(["kernel"], 5, **expected)
