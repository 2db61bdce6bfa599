"""What `bulkhead silence` accepts, and which alerts its silences match."""

import re
from datetime import timedelta
from pathlib import Path

import pytest
import yaml
from cluster_fakes import HOSTS, inventory

from bulkhead.cluster.monitors import monitors_of
from bulkhead.cluster.silences import Matcher
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.alerts import silence

ALERTS = {
    "lag1": {"alertname": "Lag", "code": "lag", "severity": "warning", "host": "db1"},
    "lag2": {"alertname": "Lag", "code": "lag", "severity": "warning", "host": "db2"},
    "outage": {"alertname": "Outage", "code": "outage", "severity": "critical", "host": "db1"},
    "backup": {"alertname": "Backup", "code": "backup", "severity": "warning"},
    "heartbeat": {"alertname": "Heartbeat", "severity": "none"},
    "test": {"alertname": "TestNotification", "severity": "test", "host": "db1"},
}


def matches(matcher: Matcher, labels: dict[str, str]) -> bool:
    value = {"environment": "example", **labels}.get(matcher.label, "")
    is_same = bool(re.fullmatch(matcher.value, value)) if matcher.is_regex else value == matcher.value
    return is_same == matcher.is_equal


@pytest.fixture
def rules(tmp_path: Path) -> str:
    alerts = [{"alert": labels["alertname"], "labels": labels} for labels in ALERTS.values()]
    (tmp_path / "rules.yml").write_text(yaml.safe_dump({"groups": [{"name": "test", "rules": alerts}]}))
    return str(tmp_path / "rules.yml")


def muted(rules: str, targets: str) -> set[str]:
    cluster = inventory(monitor_rule_files=[rules])
    matchers = silence.matchers_for(cluster, cluster.host("builder1"), targets.split(","))
    return {name for name, labels in ALERTS.items() if all(matches(matcher, labels) for matcher in matchers)}


@pytest.mark.parametrize(
    ("targets", "expected"),
    [
        ("db1", {"lag1"}),
        ("databases", {"lag1", "lag2"}),
        ("all", {"lag1", "lag2", "backup"}),
        ("outage", {"outage"}),
        ("db2,Lag", {"lag2"}),
    ],
)
def test_outage_is_muted_only_by_name(rules: str, targets: str, expected: set[str]) -> None:
    assert muted(rules, targets) == expected


@pytest.mark.parametrize("target", ["db9", "db.*", "Heartbeat", "brokers"])
def test_unknown_target_is_refused(rules: str, target: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(target)):
        muted(rules, target)


def test_dot_in_a_host_name_matches_only_itself() -> None:
    matcher = Matcher.any_of("host", ["a.b", "c-d"])
    assert [matches(matcher, {"host": host}) for host in ("a.b", "c-d", "axb")] == [True, True, False]


def test_duration() -> None:
    assert silence.parse_duration("90m") == timedelta(minutes=90)
    for text in (None, "", "2", "0h", "-1h", "31d", "1h30m", "9" * 30 + "d"):
        with pytest.raises(SettingsError):
            silence.parse_duration(text)


@pytest.mark.parametrize("text", [None, " ", "a\nb", "\x1b[2J", "x" * 201])
def test_reason_is_one_short_line(text: str | None) -> None:
    with pytest.raises(SettingsError):
        silence.parse_reason(text)


def test_commands_need_monitors() -> None:
    with pytest.raises(SettingsError, match="has no monitors"):
        monitors_of(inventory(HOSTS), None)
