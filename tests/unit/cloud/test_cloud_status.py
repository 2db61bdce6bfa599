"""What `status` reports about an environment in a cloud."""

import subprocess
import sys
import threading
from dataclasses import replace
from typing import Any

import boto3
import pytest
from cluster_fakes import facts, gone, inventory
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.cluster.cloud_model import Target
from bulkhead.cluster.cloud_targets import Query, Targets
from bulkhead.config.inventory import Inventory
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.render import render
from bulkhead.status.report import View
from bulkhead.status.view import view
from tests.aws_emulator import Emulator
from tests.unit.cloud.test_cloud_config import CLOUD

PORTS = (80, 443)


def behind_nlb(**cloud: Any) -> Inventory:
    return inventory(cloud={**CLOUD, **cloud}, public_endpoint="nlb.example")


def states(ports: tuple[int, ...] = PORTS, **by_host: str) -> Targets:
    return Targets(
        ports, tuple(Target(host, port, state) for port in ports for host, state in by_host.items())
    )


def status(targets: Targets | None, environment: Inventory | None = None, **nodes: HostFacts) -> View:
    return view(environment or behind_nlb(), replace(facts(**nodes), targets=targets))


def test_healthy_targets_are_shown(capsys: pytest.CaptureFixture[str]) -> None:
    report = status(states(lb1="healthy", lb2="healthy"))
    assert (report.exit_code, report.notices) == (0, ())
    assert report.data()["targets"][0] == {"host": "lb1", "port": 80, "state": "healthy", "reason": ""}
    render(report, Console())
    assert "port 443 lb1 healthy lb2 healthy" in " ".join(capsys.readouterr().out.split())


@pytest.mark.parametrize(
    ("lb1", "code"),
    [
        ({}, "cloud_target_missing"),
        ({"lb1": "draining"}, "cloud_target_missing"),
        ({"lb1": "unhealthy"}, "cloud_target_unhealthy"),
    ],
)
def test_target_without_traffic_is_a_warning(lb1: dict[str, str], code: str) -> None:
    report = status(states(lb2="healthy", **lb1))
    assert (codes(report), report.exit_code) == ([(code, "lb1")], 5)


def test_port_without_a_healthy_target_is_an_outage() -> None:
    report = status(states(lb1="unhealthy"))
    assert finding(report, "cloud_no_healthy_target", report.environment, "80 and 443").outage


def test_port_without_a_pool_is_not_a_finding() -> None:
    assert codes(status(states((2222,), lb1="unhealthy", lb2="unhealthy"))) == []


def test_unreachable_host_is_one_finding_with_a_notice_about_its_address() -> None:
    report = status(states(lb1="healthy", lb2="unused"), lb2=gone("lb2"))
    assert not [code for code, _ in codes(report) if code.startswith("cloud")]
    assert [(notice.code, notice.subject, notice.hint) for notice in report.notices] == [
        ("cloud_address_unverified", "lb2", "bulkhead cloud.apply")
    ]


@pytest.mark.parametrize(("ports", "expected"), [([80, 443], ["git"]), ([80, 443, 2222], [])])
def test_tcp_pool_on_a_closed_port_is_a_notice(ports: list[int], expected: list[str]) -> None:
    application = dict(inventory().application)
    application["pools"] = {**application["pools"], "git": {"kind": "tcp", "listen_port": 2222}}
    reported = status(None, inventory(cloud={**CLOUD, "ports": ports}, application=application)).notices
    assert [notice.subject for notice in reported if notice.code == "cloud_port_closed"] == expected


@pytest.mark.usefixtures("emulator")
def test_missing_credentials_leave_the_cluster_healthy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setattr(boto3, "DEFAULT_SESSION", None)  # the session caches them
    report = status(Query(behind_nlb()).result(60))
    assert (report.exit_code, report.targets) == (0, ())
    assert [(notice.code, "AWS_PROFILE" in notice.hint) for notice in report.notices] == [
        ("cloud_targets_unknown", True)
    ]


def test_slow_cloud_does_not_hold_up_status(emulator: Emulator) -> None:
    responds = threading.Event()
    emulator.before = lambda _: responds.wait(60)
    query = Query(behind_nlb())
    report = status(query.result(0))
    responds.set()
    assert (report.exit_code, [notice.code for notice in report.notices]) == (0, ["cloud_targets_unknown"])
    assert query.result(60) == Targets(PORTS)


def test_other_environments_make_no_query_and_load_no_sdk() -> None:
    assert Query(inventory()).result(60) is None
    program = (
        "import sys, bulkhead.status.render; print({'boto3', 'botocore', 'pydantic'} & set(sys.modules))"
    )
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "set()\n"
