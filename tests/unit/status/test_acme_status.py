"""Findings and metrics about ACME certificates."""

import json
import time
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import facts, inventory

from bulkhead.node.load_balancers import probe as load_balancers_probe
from bulkhead.node.metrics import hosts
from bulkhead.node.metrics.gauges import render
from bulkhead.status.report import DEGRADED, OUTAGE
from bulkhead.status.view import view
from tests.unit.cluster_fakes import parts_of

DAY = 86400


def state(days_left: float | None, failing_days: float = 0) -> dict[str, Any]:
    now = time.time()
    expiry = 0 if days_left is None else now + days_left * DAY
    return {
        "not_before": max(0, expiry - 90 * DAY),
        "not_after": expiry,
        "failing_since": now - failing_days * DAY if failing_days else 0,
        "next_attempt": now,
        "cause": "dns" if failing_days else "",
        "error": "DNS points to 203.0.113.9" if failing_days else "",
    }


@pytest.mark.parametrize(
    ("days_left", "failing_days", "code", "exit_code"),
    [
        (29, 0, None, 0),
        (60, 0.9, "acme_renewal_delayed", 0),
        (60, 1.1, "acme_renewal_failing", DEGRADED),
        (22, 0, "acme_renewal_failing", DEGRADED),
        (None, 0.1, "acme_certificate_missing", DEGRADED),
        (-1, 31, "acme_certificate_expired", OUTAGE),
    ],
)
def test_one_finding_with_the_cause_for_all_hosts(
    days_left: float | None, failing_days: float, code: str | None, exit_code: int
) -> None:
    names = {"shop.example": state(days_left, failing_days), "www.shop.example": state(80)}
    nodes = {host: replace(facts().nodes[host], acme=names) for host in ("lb1", "lb2")}
    report = view(inventory(), facts(**nodes))
    reported = [*report.findings, *report.notices]
    assert [(row.code, row.subject) for row in reported] == ([(code, "lb1,lb2")] if code else [])
    assert all(("203.0.113.9" in row.what) == bool(failing_days) for row in reported)
    assert report.exit_code == exit_code
    assert len(report.data()["public_certificates"]) == 4


def test_silent_address_has_the_next_attempt_and_a_hint_about_dns() -> None:
    names = {"shop.example": state(None, 0.1) | {"cause": "address", "next_attempt": time.time() + 3600}}
    (finding,) = view(inventory(), facts(lb1=replace(facts().nodes["lb1"], acme=names))).findings
    assert "next attempt" in finding.what
    assert "DNS records of shop.example" in finding.hint


def test_enabled_but_not_converged() -> None:
    (finding,) = view(inventory(acme_enabled=True), facts()).findings
    assert (finding.code, finding.subject) == ("acme_certificate_missing", "lb1,lb2")


def test_only_load_balancers_with_acme_are_probed() -> None:
    def is_probed(host: str, **variables: Any) -> bool:
        cluster = inventory(**variables)
        return "acme" in parts_of(cluster, cluster.host(host))[0]

    assert is_probed("lb1", acme_enabled=True)
    assert not is_probed("app1", acme_enabled=True)
    assert not is_probed("lb1")


def test_stopped_timer_is_a_failure_in_status_and_metrics(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(load_balancers_probe, "ACME", tmp_path / "acme.json")
    assert load_balancers_probe.acme({}) == {}
    load_balancers_probe.ACME.write_text(
        json.dumps({"written_at": 1000, "names": {"shop.example": state(80)}})
    )
    assert load_balancers_probe.acme({})["shop.example"]["cause"] == "timer"
    assert 'bulkhead_acme_failure_timestamp_seconds{name="shop.example"} 1000' in render(hosts.acme({}))
