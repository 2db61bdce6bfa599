"""Findings about the monitors: whether an alert would reach anyone."""

from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import HOSTS, facts, gone, inventory
from finding_checks import codes, finding

from bulkhead.cluster import silences
from bulkhead.cluster.monitor_state import Alertmanager, Prometheus
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.report import View
from bulkhead.status.view import view

GROUPS = {**HOSTS, "monitors": ["monitor1", "monitor2"]}
RECEIVERS = {"chat": {"kind": "slack"}, "pulse": {"kind": "heartbeat"}}
JOBS = {
    "load_balancers": ["haproxy"],
    "databases": ["etcd", "patroni", "postgres"],
    "monitors": ["prometheus", "alertmanager"],
}
TARGETS = frozenset(
    (host, job) for group, hosts in GROUPS.items() for host in hosts for job in ("node", *JOBS.get(group, ()))
)
PROMETHEUS = Prometheus(600, True, TARGETS, {}, False, frozenset())
FAILED = replace(PROMETHEUS, failing_receivers=frozenset({"chat"}))
ALERTMANAGER = Alertmanager(600, 2, frozenset({"_discard", *RECEIVERS}), True, ())
UNITS = {"prometheus.service": "active", "prometheus-alertmanager.service": "active"}


def monitor(name: str = "monitor1", **changes: Any) -> HostFacts:
    healthy = HostFacts(
        name, failed_units=(), services=UNITS, prometheus=PROMETHEUS, alertmanager=ALERTMANAGER
    )
    return replace(healthy, **changes)


def status(receivers: Any = RECEIVERS, opt_out: Any = (), **nodes: HostFacts) -> View:
    nodes = {"monitor1": monitor(), "monitor2": monitor("monitor2"), **nodes}
    cluster = inventory(GROUPS, monitor_receivers=receivers, opt_out=["backup_bucket", *opt_out])
    return view(cluster, facts(GROUPS, **nodes))


def notices(report: View) -> list[str]:
    return [notice.code for notice in report.notices if notice.tier == "monitors"]


def test_lost_front_page_is_an_outage_and_a_past_one_a_notice() -> None:
    alerts = frozenset({("FrontPageMissing", "blog"), ("ClusterWasDown", "")})
    report = status(monitor1=monitor(prometheus=replace(PROMETHEUS, alerts=alerts)))
    assert codes(report) == [("front_page_missing", "blog")]
    assert "cluster_was_down" in [notice.code for notice in report.notices]


@pytest.mark.parametrize("receivers", [RECEIVERS, "{{ shared_receivers }}"])
def test_healthy_monitors_have_no_finding(receivers: Any) -> None:
    report = status(receivers)
    assert (codes(report), notices(report)) == ([], [])


@pytest.mark.parametrize(
    ("kept", "expected", "expected_notices"),
    [("pulse", [("monitor_no_receiver", "example")], []), ("chat", [], ["monitor_no_heartbeat"])],
)
def test_missing_kind_of_receiver(kept: str, expected: list[Any], expected_notices: list[str]) -> None:
    alertmanager = replace(ALERTMANAGER, receivers=frozenset({kept}))
    nodes = {name: monitor(name, alertmanager=alertmanager) for name in GROUPS["monitors"]}
    report = status({kept: RECEIVERS[kept]}, **nodes)
    assert (codes(report), notices(report)) == (expected, expected_notices)


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"prometheus": None}, "monitor_unresponsive"),
        ({"prometheus": None, "services": {"prometheus.service": "inactive"}}, "service_stopped"),
        ({"alertmanager": None, "late": {"alertmanager": 2.5}}, "service_timeout"),
        ({"prometheus": replace(PROMETHEUS, reload_succeeded=False)}, "monitor_rules_failing"),
        ({"prometheus": replace(PROMETHEUS, failing_rules=True)}, "monitor_rules_failing"),
        (
            {"prometheus": replace(FAILED, recent_failures=frozenset({"chat"}))},
            "monitor_notifications_failing",
        ),
        ({"prometheus": replace(PROMETHEUS, targets=TARGETS - {("app2", "node")})}, "monitor_outdated"),
        ({"prometheus": replace(PROMETHEUS, down={("db2", "etcd"): "timeout"})}, "monitor_target_down"),
        ({"alertmanager": replace(ALERTMANAGER, receivers=frozenset({"pulse"}))}, "monitor_outdated"),
        ({"alertmanager": replace(ALERTMANAGER, has_heartbeat=False)}, "monitor_alerts_lost"),
        ({"alertmanager": replace(ALERTMANAGER, members=1)}, "monitor_partitioned"),
    ],
)
def test_each_fault_has_one_finding(changes: dict[str, Any], code: str) -> None:
    assert codes(status(monitor1=monitor(**changes))) == [(code, "monitor1")]


@pytest.mark.parametrize(
    "changes",
    [
        {"alertmanager": replace(ALERTMANAGER, uptime_seconds=5, members=1, has_heartbeat=False)},
        {"prometheus": replace(PROMETHEUS, configured_seconds=2, targets=frozenset())},
        {"prometheus": replace(PROMETHEUS, failing_receivers=frozenset({"removed"}))},
    ],
)
def test_recent_converge_causes_no_finding(changes: dict[str, Any]) -> None:
    assert codes(status(monitor1=monitor(**changes))) == []


def test_old_failure_of_one_monitor_is_a_notice() -> None:
    report = status(monitor1=monitor(prometheus=FAILED))
    assert (codes(report), notices(report)) == ([], ["monitor_notification_missed"])


@pytest.mark.parametrize("other", [monitor("monitor2", prometheus=FAILED), gone("monitor2")])
def test_old_failure_is_a_problem_if_no_other_monitor_delivers(other: HostFacts) -> None:
    report = status(monitor1=monitor(prometheus=FAILED), monitor2=other)
    assert ("monitor_notifications_failing", "monitor1") in codes(report)


def test_dead_host_is_the_only_finding() -> None:
    survivor = monitor(
        prometheus=replace(PROMETHEUS, down={("monitor2", "node"): "no route to host"}),
        alertmanager=replace(ALERTMANAGER, members=1),
    )
    assert codes(status(monitor1=survivor, monitor2=gone("monitor2"))) == [("host_unreachable", "monitor2")]


def test_target_that_is_down_is_named_with_its_error() -> None:
    prometheus = replace(PROMETHEUS, down={("db2", "etcd"): "i/o timeout"})
    report = status(monitor1=monitor(prometheus=prometheus))
    finding(report, "monitor_target_down", "monitor1", "etcd on db2", "i/o timeout")


def test_active_silence_is_one_notice_without_control_characters() -> None:
    silence = {
        "id": "0123abcd-0000",
        "matchers": [{"name": "host", "value": "db1\x1b[2J", "isRegex": False}],
        "endsAt": "2030-01-02T03:04:05.000Z",
        "createdBy": "ada",
        "comment": "disk\x1b[2J",
        "status": {"state": "active"},
    }
    expired = {**silence, "id": "other", "status": {"state": "expired"}}
    alertmanager = replace(ALERTMANAGER, silences=silences.parse([silence, expired]))
    report = status(**{name: monitor(name, alertmanager=alertmanager) for name in GROUPS["monitors"]})
    (notice,) = (notice for notice in report.notices if notice.code == "alerts_silenced")
    assert (report.exit_code, notice.hint) == (0, "bulkhead silence --expire 0123abcd")
    assert notice.what.isprintable()


@pytest.mark.parametrize("receivers", [{}, None])
def test_cluster_needs_a_receiver_or_the_opt_out(receivers: Any) -> None:
    alertmanager = replace(ALERTMANAGER, receivers=frozenset())
    nodes = {name: monitor(name, alertmanager=alertmanager) for name in GROUPS["monitors"]}
    report = status(receivers, **nodes)
    assert (codes(report), notices(report)) == (
        [("monitor_no_receiver", "example")],
        ["monitor_no_heartbeat"],
    )
    report = status(receivers, ["notifications"], **nodes)
    assert (codes(report), notices(report)) == ([], [])


def test_cluster_needs_monitors_unless_it_is_a_lab() -> None:
    assert codes(view(inventory(opt_out=["backup_bucket"]), facts())) == [("monitor_no_receiver", "example")]
    assert codes(view(inventory(opt_out=[], lab_name="lab", lab_state="/lab"), facts())) == []
