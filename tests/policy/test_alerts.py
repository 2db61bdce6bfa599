"""The alerting rules agree with the findings, the command line, the metrics and the docs."""

import re
import shlex
import sys

import pytest
from invoke.parser import Parser, ParserContext

from bulkhead.cli import namespace
from bulkhead.node.metrics.gauges import GAUGES, PREFIX
from bulkhead.status.codes import CRITICAL, WARNING, Code
from scripts.alert_reference import PAGE, ROOT, RULES, alerts, page
from tests.alert_faults import selectors

# The warnings that need no alert. Every other warning, and every critical finding, must have one.
NO_ALERT = {
    "Needs the inventory, which only the controller has. Nothing breaks until the operator applies it.": (
        Code.version_outdated,
        Code.converge_pending,
        Code.settings_pending,
        Code.server_not_configured,
        Code.process_not_installed,
        Code.host_not_member,
        Code.member_not_in_inventory,
        Code.fence_list_outdated,
        Code.monitor_outdated,
        Code.backup_bucket_missing,
    ),
    "An operator's next step, which the command that caused it has printed.": (
        Code.maintenance_mode,
        Code.postgres_restart_pending,
        Code.postgres_import_unfinished,
        Code.postgres_import_cleanup_due,
    ),
    "Needs the cloud's credentials. If users are affected, EndpointFailing fires.": (
        Code.cloud_target_missing,
        Code.cloud_target_unhealthy,
    ),
    "Follows only an upgrade to the next release of Debian.": (Code.postgres_collation_outdated,),
    "No one would receive it.": (Code.monitor_no_receiver,),
    "Affects only operations, which refuse to start and say why.": (Code.haproxy_api_unresponsive,),
    "Its effects have alerts: ServerDown, ServerDrained, ReplicationStopped or PoolErrors.": (
        Code.server_state_mismatch,
        Code.pool_release_outdated,
        Code.postgres_replica_misrouted,
        Code.database_session_blocking,
    ),
}
# Rules of Alertmanager, not problems.
WITHOUT_CODE = ("Heartbeat", "OperationRunning", "HostRecentlyDown", "HostUnderMaintenance")


def test_every_finding_has_an_alert_or_a_reason() -> None:
    covered = {Code[code] for alert in alerts().values() for code in alert.codes}
    exempt = {code for codes in NO_ALERT.values() for code in codes}
    problems = {code for code in Code if code.severity in (CRITICAL, WARNING)}
    assert sorted(code.name for code in problems - covered - exempt) == [], (
        "add a rule, or a reason to NO_ALERT"
    )
    assert covered & exempt == set()
    assert {code.severity for code in exempt} == {WARNING}


def test_names_are_unique() -> None:
    names = [name for file in RULES.glob("*.yml") for name in re.findall(r"- alert: (\w+)", file.read_text())]
    assert sorted(names) == sorted(alerts())


def test_severity_is_that_of_the_worst_finding() -> None:
    for alert in alerts().values():
        if alert.name in WITHOUT_CODE:
            assert alert.labels == {"severity": "none"}
            continue
        if alert.name == "HostDown":  # `status` sees that users are still served, but somebody must act
            assert alert.labels["severity"] == CRITICAL
            continue
        # Pending updates are only a notice until they are overdue, and so is an outage that is over.
        is_notice = alert.name in ("PatchDue", "ClusterWasDown")
        severity = WARNING if is_notice else Code[alert.labels["code"]].severity
        assert alert.labels["severity"] == severity, alert.name
        is_outage = any(Code[code].severity == CRITICAL for code in alert.codes)
        assert alert.labels["severity"] == (CRITICAL if is_outage else WARNING), alert.name


def test_outages_are_never_suppressed() -> None:
    suppressed = [alert for alert in alerts().values() if "operations" in alert.labels]
    assert {(alert.labels["operations"], alert.labels["severity"]) for alert in suppressed} == {
        ("suppress", WARNING)
    }
    assert not {"EtcdNoQuorum", "CacheNoPrimary", "SchedulerInactive"} & {alert.name for alert in suppressed}
    # Otherwise the alert could be delivered before Prometheus has seen the lock.
    assert min(alert.for_seconds for alert in suppressed) >= 60


def test_commands_are_valid(monkeypatch: pytest.MonkeyPatch) -> None:
    """The command line's own parser raises an error for an unknown command, operand or option."""
    for command in {alert.command for alert in alerts().values()}:
        monkeypatch.setattr(sys, "argv", shlex.split(command))  # optional operands are detected there
        name = sys.argv[1]
        context = ParserContext(name, args=namespace[name].get_arguments())
        (parsed,) = Parser([context]).parse_argv(sys.argv[1:])
        assert not parsed.missing_positional_args, command
    for alert in alerts().values():
        assert re.match(r"bulkhead --environment \{\{ \$\w+\.environment \}\} ", alert.annotations["command"])
        for name, rest in re.findall(r"`bulkhead ([\w.-]+)(.*?)`", alert.annotations["description"]):
            flags = ParserContext(name, args=namespace[name].get_arguments()).flags
            assert [flag for flag in re.findall(r"--[\w-]+", rest) if flag not in flags] == [], alert.name


def test_runbooks_and_the_pages_that_they_name_exist() -> None:
    anchors = {heading.lower() for heading in re.findall(r"^### (\w+)$", PAGE.read_text(), re.MULTILINE)}
    for alert in alerts().values():
        assert alert.annotations["runbook_url"] == f"docs/alerts.md#{alert.name.lower()}"
        assert alert.name.lower() in anchors
        for path in re.findall(r"docs/[\w-]+\.md", alert.annotations["description"]):
            assert (ROOT / path).is_file()


def test_rules_use_only_metrics_that_bulkhead_writes() -> None:
    """The scenario `monitors` checks the metrics of the exporters."""
    sources = "".join(file.read_text() for file in (ROOT / "bulkhead/node").rglob("*.py"))
    written = {*re.findall(r'"(bulkhead_\w+)"', sources), *(PREFIX + name for name in GAUGES)}
    used = {name for alert in alerts().values() for name in re.findall(r"\bbulkhead_\w+", alert.expression)}
    assert used - written == set()


def test_scenarios_take_only_metrics_for_selectors() -> None:
    names = {selector.partition("{")[0] for selector in selectors()}
    assert {name for name in names if name.isalpha()} == {"ALERTS", "up"}


def test_documented_gauges_are_those_that_collectors_write() -> None:
    sources = "".join(file.read_text() for file in (ROOT / "bulkhead/node/metrics").glob("*.py"))
    assert set(re.findall(r'gauge\(\s*"(\w+)"', sources)) == set(GAUGES)


def test_docs_are_current() -> None:
    assert PAGE.read_text() == page(), "run `make docs`"
