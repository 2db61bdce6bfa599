"""The catalogue of findings agrees with the code that reports them, the JSON output and the docs."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from cluster_fakes import HOSTS, facts, gone, inventory, tiers
from cluster_fakes import TIERS as ALL_HOSTS
from finding_checks import codes

from bulkhead.config.tiers import TIERS
from bulkhead.status import queue_screen
from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Release
from bulkhead.status.tiers.app_servers.tier import LOGINS
from bulkhead.status.view import view

ROOT = Path(__file__).parents[3]
SOURCES = {path: path.read_text() for path in (ROOT / "bulkhead").rglob("*.py")}
# Other packages have classes of the same names.
REPORTERS = {path: text for path, text in SOURCES.items() if re.search(r"status\.(audit|codes) import", text)}


def test_reported_codes_are_exactly_those_of_the_catalogue() -> None:
    reported = {name for text in REPORTERS.values() for name in re.findall(r"\bCode\.(\w+)", text)}
    reported.add("backup_repository_missing")  # only its alert remains, for hosts that await a converge
    assert reported | {f"{login}_refused" for login in LOGINS.values()} == set(Code.__members__)


def test_no_finding_is_reported_without_a_code() -> None:
    assert [path.name for path, text in REPORTERS.items() if re.search(r"\bFinding\(", text)] == []


def test_codes_belong_to_known_tiers() -> None:
    assert {code.tier for code in Code} <= {"all", *TIERS}


@pytest.mark.parametrize(
    ("code", "outage", "late"),
    [(Code.pool_down, True, False), (Code.pool_degraded, False, False), (Code.host_timeout, False, True)],
)
def test_released_flags_follow_the_severity(code: Code, outage: bool, late: bool) -> None:
    finding = Finding.of(code, ["a", "b"], "message", "hint")
    assert (finding.outage, finding.late, finding.subject) == (outage, late, "a,b")


def test_queues_json_keeps_the_released_told_by() -> None:
    data = queue_screen.view(tiers(), facts(ALL_HOSTS)).data()
    assert data["told_by"] == data["reported_by"] == "mq1"


def test_json_has_the_code_beside_the_released_keys() -> None:
    for build in (view, queue_screen.view):
        report = build(tiers(), facts(ALL_HOSTS, worker2=gone("worker2")))
        assert report.data()["findings"] == [
            {
                "code": "host_unreachable",
                "severity": "warning",
                "tier": "all",
                "subject": "worker2",
                "hint": "ssh bulkhead@192.0.2.23",
                "mend": "ssh bulkhead@192.0.2.23",
                "what": report.findings[0].what,
                "outage": False,
                "late": False,
            }
        ]


@pytest.mark.parametrize(
    ("release", "expected"),
    [(None, ("releases_unreadable", "app2")), (Release(None, None, {}), ("release_mismatch", "example"))],
)
def test_host_in_two_tiers_is_reported_once(release: Release | None, expected: tuple[str, str]) -> None:
    shared = inventory({**HOSTS, "workers": ["app2"]}, application={"name": "forge", "queues": {"a": {}}})
    assert codes(view(shared, facts(app2=replace(facts().nodes["app2"], release=release)))) == [expected]


def test_docs_name_every_code() -> None:
    documented = set(re.findall(r"`(\w+)`", (ROOT / "docs/alerts.md").read_text()))
    assert {code.name for code in Code} - documented == set(), "run `make docs`"


def test_docs_name_every_json_key() -> None:
    section = (ROOT / "docs/status.md").read_text().partition("\n## JSON\n")[2].partition("\n## ")[0]
    report = facts(ALL_HOSTS, worker2=gone("worker2"))
    status = view(tiers(), report).data()
    keys = {*status, *status["findings"][0], *queue_screen.view(tiers(), report).data()}
    assert keys - set(re.findall(r"`(\w+)`", section)) == set()
