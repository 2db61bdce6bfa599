"""A broker's restart: its preconditions, its steps, and the outcome when a check fails."""

import itertools
import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from bulkhead.node.brokers import rabbitmq_member

CRITICAL = "rabbitmq-diagnostics check_if_node_is_quorum_critical"
TRANSFER = f"rabbitmqctl eval {rabbitmq_member.TRANSFER_LEADERS}"
DRAIN = "rabbitmq-upgrade drain"
REVIVE = "rabbitmq-upgrade revive"
RESTART = "systemctl restart rabbitmq-server.service"
START = "systemctl start rabbitmq-server.service"
SUSPEND = "rabbitmqctl suspend_listeners"
CLOSE = "rabbitmqctl close_all_connections --global this broker has no quorum"
RESUME = "rabbitmqctl resume_listeners"
ENABLE = "rabbitmqctl enable_feature_flag all"
NODES = ["rabbit@mq1", "rabbit@mq2", "rabbit@mq3"]


class Host:
    """Responds to the program's commands, and records those that change something."""

    def __init__(self) -> None:
        self.members = self.running = NODES
        self.silent = 0  # the number of queries that get no response
        self.khepri = "enabled"
        self.new_flag = "enabled"
        self.versions = dict.fromkeys(NODES, "4.2.5")
        self.open = True  # to clients
        self.refused: set[str] = set()
        self.active = "active"
        self.drained: set[str] = set()
        self.done: list[str] = []

    def run(self, *command: str, **_limits: int) -> subprocess.CompletedProcess[str]:
        words = " ".join(word for word in command if word != "--silent")
        code = 1 if words in self.refused else 0
        if words.startswith("rabbitmqctl cluster_status"):
            if self.silent:
                self.silent -= 1
                return subprocess.CompletedProcess(command, 69, "", "no answer")
            known = {
                "disk_nodes": self.members, "running_nodes": self.running, "alarms": [],  # 4.3: no ram_nodes
                "versions": {name: {"rabbitmq_version": self.versions[name]} for name in self.running},
                "feature_flags": [
                    {"name": "khepri_db", "state": self.khepri, "stability": "experimental"},
                    {"name": "rabbitmq_4.2.0", "state": self.new_flag, "stability": "stable"},
                ],
                "maintenance_status": {
                    name: "draining" if name in self.drained else "not under maintenance" for name in NODES
                },
            }  # fmt: skip
            return subprocess.CompletedProcess(command, code, json.dumps(known), "")
        if words.startswith("ss "):
            haproxy = "LISTEN 0 460 127.0.0.1:5671 0.0.0.0:* ino:1\n"
            broker = "LISTEN 0 128 192.0.2.1:5671 0.0.0.0:* uid:104 ino:2\n"
            return subprocess.CompletedProcess(command, 0, haproxy + broker * self.open, "")
        if words == "id --user rabbitmq":
            return subprocess.CompletedProcess(command, 0, "104\n", "")
        if words.startswith("systemctl is-active"):
            return subprocess.CompletedProcess(command, 0, f"{self.active}\n", "")
        if words in (TRANSFER, DRAIN, REVIVE, RESTART, START, SUSPEND, CLOSE, RESUME, ENABLE):
            self.done.append(words)
        if not code and words in (SUSPEND, RESUME):
            self.open = words == RESUME
        return subprocess.CompletedProcess(command, code, "", "no" if code else "")


@pytest.fixture
def host() -> Host:
    return Host()


@pytest.fixture
def member(host: Host, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Any:
    module: Any = rabbitmq_member
    environment = tmp_path / "rabbitmq-env.conf"
    environment.write_text("# Ansible managed\nNODENAME=rabbit@mq1\n")  # not this machine's hostname
    monkeypatch.setattr(module, "ENVIRONMENT", environment)
    monkeypatch.setattr(module, "run", host.run)
    clock = itertools.count()
    monkeypatch.setattr(module.time, "monotonic", lambda: float(next(clock)))
    monkeypatch.setattr(module.time, "sleep", lambda _seconds: None)
    return module


def test_a_restart_drains_restarts_and_revives(host: Host, member: Any) -> None:
    member.restart(0)
    assert host.done == [TRANSFER, DRAIN, RESTART, REVIVE]


def test_stopped_broker_restarts_without_quorum_check(host: Host, member: Any) -> None:
    host.active = "failed"
    host.refused = {CRITICAL}
    member.restart(0)
    assert host.done == [RESTART, REVIVE]


def test_restart_is_refused_while_a_member_is_down(host: Host, member: Any) -> None:
    host.running = NODES[:2]
    with pytest.raises(member.Refusal, match="rabbit@mq3 is not running"):
        member.restart(0)
    assert host.done == []


def test_restart_is_refused_while_quorum_critical(host: Host, member: Any) -> None:
    host.refused = {CRITICAL}
    with pytest.raises(member.Refusal, match="lose quorum"):
        member.restart(0)
    assert host.done == []


def test_drain_leaves_the_broker_out_of_service(host: Host, member: Any) -> None:
    assert member.main(["drain"]) == 0
    assert host.done == [TRANSFER, DRAIN]


def test_drain_is_refused_while_quorum_critical(host: Host, member: Any) -> None:
    host.refused = {CRITICAL}
    assert member.main(["drain"]) == 3
    assert host.done == []


def test_failed_leader_transfer_does_not_stop_a_restart(host: Host, member: Any) -> None:
    host.refused = {TRANSFER}
    member.restart(0)
    assert host.done == [TRANSFER, DRAIN, RESTART, REVIVE]


def test_failed_drain_is_reverted(host: Host, member: Any) -> None:
    host.refused = {DRAIN}
    with pytest.raises(member.Refusal, match="could not be drained"):
        member.restart(0)
    assert host.done == [TRANSFER, DRAIN, REVIVE]


def test_failed_start_is_an_error(host: Host, member: Any) -> None:
    host.refused = {RESTART}
    with pytest.raises(member.FailedError, match="did not start"):
        member.restart(0)


def test_failure_to_catch_up_is_an_error(host: Host, member: Any) -> None:
    host.refused = {"rabbitmq-upgrade await_online_quorum_plus_one --timeout 30"}
    with pytest.raises(member.FailedError, match="no spare replica"):
        member.restart(0)
    assert host.done == [TRANSFER, DRAIN, RESTART, REVIVE]


def test_broker_without_quorum_rejects_clients(host: Host, member: Any) -> None:
    host.running = NODES[:1]
    member.watch([])
    assert host.done == [SUSPEND, CLOSE]
    assert not host.open


def test_listeners_reopen_when_quorum_returns(host: Host, member: Any) -> None:
    def lines() -> Any:
        host.running = NODES[:1]
        yield "node rabbit@mq2 down"
        host.running = NODES[:2]
        yield "node rabbit@mq2 up"
        yield "node rabbit@mq3 up"

    member.watch(lines())
    assert host.done == [SUSPEND, CLOSE, RESUME]


def test_restarted_watch_reopens_listeners(host: Host, member: Any) -> None:
    host.open = False
    member.watch([])
    assert host.done == [RESUME]


def test_restarted_broker_without_quorum_is_closed_again(host: Host, member: Any) -> None:
    host.running = NODES[:1]
    member.watch([])
    host.open = True
    member.watch(["node rabbit@mq2 down"])
    assert not host.open


def test_only_broker_keeps_its_clients_while_a_second_one_joins(host: Host, member: Any) -> None:
    host.members, host.running = NODES[:2], NODES[:1]
    member.watch(["node rabbit@mq2 up"])
    assert host.done == []


def test_what_is_drained_stays_closed(host: Host, member: Any) -> None:
    host.open, host.drained = False, {"rabbit@mq1"}
    member.watch([])
    assert host.done == []


def test_failed_resume_is_retried(host: Host, member: Any) -> None:
    host.open, host.refused = False, {RESUME}
    before = host.run

    def run(*command: str, **limits: int) -> subprocess.CompletedProcess[str]:
        if host.done.count(RESUME) == 2:
            host.refused = set()
        return before(*command, **limits)

    member.run = run
    member.watch([])
    assert host.open


def test_failed_connection_close_is_retried(host: Host, member: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    host.running, host.refused = NODES[:1], {CLOSE}
    monkeypatch.setattr(member, "ATTEND_SECONDS", 3)
    member.watch([])
    assert host.done.count(CLOSE) > 1


def test_busy_broker_is_polled_again(host: Host, member: Any) -> None:
    host.running, host.silent = NODES[:1], 3
    member.watch([])
    assert host.done == [SUSPEND, CLOSE]


def test_unresponsive_broker_is_left_alone(host: Host, member: Any) -> None:
    host.silent = 1000
    member.watch(["node rabbit@mq3 down"])
    assert host.done == []


def test_healthy_cluster_is_left_alone(host: Host, member: Any) -> None:
    member.watch(["node rabbit@mq3 up"])
    assert host.done == []


@pytest.mark.parametrize(("state", "metadata"), [("enabled", "khepri"), ("disabled", "mnesia")])
def test_status_reports_the_metadata_store(host: Host, member: Any, state: str, metadata: str) -> None:
    host.khepri = state
    assert member.status()["metadata"] == metadata


def test_concurrent_restarts_both_abort(host: Host, member: Any) -> None:
    host.drained = {"rabbit@mq1", "rabbit@mq2"}
    with pytest.raises(member.Refusal, match="not the only drained member: rabbit@mq1, rabbit@mq2"):
        member.restart(0)
    assert host.done == [TRANSFER, DRAIN, REVIVE]


def test_interrupted_restart_revives_the_broker(
    host: Host, member: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = member.status

    def status() -> Any:
        if DRAIN in host.done:
            raise SystemExit("stopped by a signal")
        return before()

    monkeypatch.setattr(member, "status", status)
    with pytest.raises(SystemExit):
        member.restart(0)
    assert host.done == [TRANSFER, DRAIN, REVIVE]


def test_broken_pipe_is_ignored(host: Host, member: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def nobody(*_words: str, **_options: bool) -> None:
        raise BrokenPipeError

    monkeypatch.setattr("builtins.print", nobody)
    member.restart(0)
    assert host.done == [TRANSFER, DRAIN, RESTART, REVIVE]


def test_revive_starts_a_broker_and_puts_it_back(host: Host, member: Any) -> None:
    host.refused = {CRITICAL}  # reviving adds a broker, so this check does not apply
    member.start("start", 0)
    assert host.done == [START, REVIVE]


def test_revive_restarts_the_replicas_of_a_drained_broker_before_it_waits(
    host: Host, member: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    host.drained = {"rabbit@mq1"}
    monkeypatch.setattr(member, "behind", lambda: "" if REVIVE in host.done else "its replicas are stopped")
    member.start("start", 0)
    assert host.done[:2] == [START, REVIVE]


def test_flags_are_enabled_only_when_all_members_run_one_version(host: Host, member: Any) -> None:
    member.enable_flags()
    host.new_flag, host.versions["rabbit@mq3"] = "disabled", "4.0.5"
    member.enable_flags()
    host.running = NODES[:2]
    member.enable_flags()
    assert host.done == []
    host.running, host.versions["rabbit@mq3"] = NODES, "4.2.5"
    member.enable_flags()
    assert host.done == [ENABLE]
