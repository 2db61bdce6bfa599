"""Drains and restarts of workers: refusals, order, and that each drained host is named."""

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import (
    RELEASE,
    TIERS,
    all_queues,
    broker_cluster,
    drained_release,
    facts,
    gone,
    said,
    tiers,
    worker_release,
)
from cluster_fakes import (
    inventory as plain_inventory,
)

from bulkhead.cluster import rabbitmq
from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError, SettingsError
from bulkhead.operations.commands.drain.worker import run_drain, run_undrain
from bulkhead.operations.commands.maintenance.workers import run_restart
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.workers import cluster as worker_cluster
from bulkhead.operations.tiers.workers.cluster import SCHEDULER, Tier, last_of, serves
from bulkhead.status.host_facts import HostFacts, Release

BOTH = TIERS["workers"]
TIER = Tier.of(tiers())


def node(name: str, release: Release | None = None) -> HostFacts:
    return HostFacts(host=name, release=release or worker_release())


class Cluster:
    tier = TIER

    def __init__(self) -> None:
        self.nodes: dict[str, HostFacts] = {name: node(name) for name in BOTH}
        self.brokers: rabbitmq.BrokerCluster | None = broker_cluster()
        self.done: list[str] = []
        self.failing: BaseException | None = None
        self.ignores_commands = False  # workers accept commands, but their reports do not show it

    def inspect_hosts(self) -> Mapping[str, HostFacts]:
        return self.nodes

    def inspect(self) -> tuple[Mapping[str, HostFacts], rabbitmq.BrokerCluster | None]:
        return self.nodes, self.brokers

    def _do(self, action: str, host: str, release: Release) -> str:
        if self.failing:
            raise self.failing
        self.done.append(f"{action} {host}")
        if not self.ignores_commands:
            self.nodes[host] = node(host, release)
        return f"{action} done\n"

    def drain(self, host: str) -> str:
        return self._do("drain", host, drained_release())

    def undrain(self, host: str) -> str:
        return self._do("undrain", host, worker_release())

    def restart(self, host: str) -> str:
        return self._do("restart", host, worker_release())

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(worker_cluster, "SETTLE_SECONDS", 0)
    monkeypatch.setattr(worker_cluster, "POLL_SECONDS", 0)
    return Cluster()


@pytest.fixture
def inventory(tmp_path: Path) -> Inventory:
    return tiers(release_store=str(tmp_path))


# --- which host serves which queue --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        (worker_release(), {"default", "mail", SCHEDULER}),
        (drained_release(), set()),
        (worker_release(current=None), set()),
        # A release other than the current one is shutting down.
        (worker_release(current="ba9876543210"), set()),
        (
            worker_release(
                queues={"default": {RELEASE: "activating/start"}, "mail": {RELEASE: "active/running"}}
            ),
            {"mail", SCHEDULER},
        ),
        (
            worker_release(
                status_texts={
                    **said(),
                    f"forge-queue-mail@{RELEASE}.service": "no broker: does not consume mail",
                }
            ),
            {"default", SCHEDULER},
        ),
    ],
)
def test_services_that_a_host_serves(release: Release, expected: set[str]) -> None:
    assert serves(node("worker1", release), TIER) == expected


def test_a_host_that_cannot_be_reached_serves_nothing() -> None:
    assert last_of("worker1", {"worker1": node("worker1"), "worker2": gone("worker2")}, TIER) == [
        "default",
        "mail",
        SCHEDULER,
    ]


def test_host_is_last_if_it_alone_serves_a_queue() -> None:
    half = worker_release(queues={"default": {RELEASE: "active/running"}, "mail": {}})
    nodes = {"worker1": node("worker1"), "worker2": node("worker2", half)}
    assert last_of("worker1", nodes, TIER) == ["mail"]
    assert last_of("worker2", nodes, TIER) == []


def test_timeouts_follow_from_deadlines() -> None:
    assert TIER.drain_timeout_seconds == 80 + 120
    # Each queue in turn finishes its tasks and restarts; the scheduler restarts too.
    assert TIER.restart_timeout_seconds == 80 + 30 + 3 * 120 + 120


def test_inventory_without_workers_is_refused() -> None:
    with pytest.raises(RefusedError, match="no worker host"):
        Tier.of(plain_inventory())


# --- drain --------------------------------------------------------------------------------------------------


def test_drain_is_planned_verified_and_recorded(
    cluster: Cluster, inventory: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run_drain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == ["drain worker1"]
    output = capsys.readouterr().out
    assert "queue default: up to 80 s" in output
    assert "queue default: worker2 serves it" in output
    assert output.strip().endswith("Drained worker1. To undo: bulkhead undrain worker1")
    lines = [json.loads(line) for line in (tmp_path / "operations.jsonl").read_text().splitlines()]
    assert [line["event"] for line in lines] == ["began", "drained", "ended"]
    assert lines[-1]["result"] == "done"


def test_a_dry_run_drains_nothing(cluster: Cluster, inventory: Inventory) -> None:
    run_drain(inventory, cluster, "worker1", dry_run=True)
    assert cluster.done == []


def test_drain_is_idempotent(
    cluster: Cluster, inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    run_drain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == []
    assert "already drained" in capsys.readouterr().out


def test_interrupted_drain_resumes(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", replace(worker_release(), drained={"by": "a", "at": "b"}))
    run_drain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == ["drain worker1"]


@pytest.mark.parametrize("other", [gone("worker2"), node("worker2", drained_release())])
def test_draining_the_last_host_needs_the_last_flag(
    other: HostFacts, cluster: Cluster, inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.nodes["worker2"] = other
    with pytest.raises(RefusedError) as refused:
        run_drain(inventory, cluster, "worker1", yes=True)
    assert "last host that serves default, mail and the scheduler" in refused.value.message
    assert "not serving: worker2" in refused.value.message
    assert "--last" in refused.value.hint
    assert cluster.done == []
    run_drain(inventory, cluster, "worker1", last=True, yes=True)
    assert cluster.done == ["drain worker1"]
    output = capsys.readouterr().out
    assert "NO OTHER HOST serves default" in output
    assert "queue default: no host serves it" in output


def test_draining_the_last_host_is_confirmed_by_name(
    cluster: Cluster, inventory: Inventory, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.nodes["worker2"] = gone("worker2")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    monkeypatch.setattr("builtins.input", lambda _question: "yes")
    with pytest.raises(RefusedError, match="Not confirmed"):
        run_drain(inventory, cluster, "worker1", last=True)
    monkeypatch.setattr("builtins.input", lambda _question: "worker1")
    run_drain(inventory, cluster, "worker1", last=True)
    assert cluster.done == ["drain worker1"]


@pytest.mark.parametrize(
    ("host", "there", "kind", "expected_text"),
    [
        ("app1", node("worker1"), SettingsError, "Worker hosts: worker1, worker2"),
        ("worker1", gone("worker1"), RefusedError, "cannot be reached"),
        (
            "worker1",
            HostFacts("worker1", unknown={"release": "never converged"}),
            RefusedError,
            "never converged",
        ),
    ],
)
def test_a_host_that_cannot_be_drained(
    host: str,
    there: HostFacts,
    kind: type[RefusedError],
    expected_text: str,
    cluster: Cluster,
    inventory: Inventory,
) -> None:
    cluster.nodes["worker1"] = there
    with pytest.raises(kind, match=expected_text):
        run_drain(inventory, cluster, host, yes=True)


@pytest.mark.parametrize(
    ("cause", "kind"), [(HostError("worker1", "lost"), FailedError), (KeyboardInterrupt(), CancelledError)]
)
def test_aborted_drain_gives_the_undrain_command(
    cause: BaseException, kind: type[FailedError], cluster: Cluster, inventory: Inventory
) -> None:
    cluster.failing = cause
    with pytest.raises(kind) as raised:
        run_drain(inventory, cluster, "worker1", yes=True)
    assert "bulkhead undrain worker1" in raised.value.hint


def test_drain_fails_if_workers_keep_running(cluster: Cluster, inventory: Inventory) -> None:
    cluster.ignores_commands = True
    with pytest.raises(FailedError, match="The workers of worker1 did not stop"):
        run_drain(inventory, cluster, "worker1", yes=True)


# --- undrain ------------------------------------------------------------------------------------------------


def test_undrain_waits_for_registered_consumers(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    run_undrain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == ["undrain worker1"]


def test_undrain_fails_if_a_consumer_is_missing(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    cluster.brokers = broker_cluster(queues=all_queues(mail={"consumers": 1}))
    with pytest.raises(FailedError, match="2 hosts serve mail, but its consumer count is 1"):
        run_undrain(inventory, cluster, "worker1", yes=True)


def test_first_deploy_waits_for_the_statistics(cluster, monkeypatch):
    counts = [1, 0, None]
    monkeypatch.setattr(worker_cluster, "SETTLE_SECONDS", 30)
    monkeypatch.setattr(worker_cluster, "POLL_SECONDS", 0.01)
    monkeypatch.setattr(
        cluster,
        "inspect",
        lambda: (cluster.nodes, broker_cluster(queues=all_queues(mail={"consumers": counts.pop()}))),
    )
    worker_cluster.wait_counted(cluster)
    assert not counts


def test_undrain_trusts_the_host_without_queue_data(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    cluster.brokers = replace(broker_cluster(), queues=None)
    run_undrain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == ["undrain worker1"]


def test_nothing_starts_without_a_broker(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    cluster.brokers = None
    with pytest.raises(RefusedError, match="No broker responds"):
        run_undrain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == []


def test_a_host_that_serves_is_left_alone(cluster: Cluster, inventory: Inventory) -> None:
    run_undrain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == []


def test_stopped_units_of_a_host_that_is_not_drained_start_too(
    cluster: Cluster, inventory: Inventory
) -> None:
    stopped = worker_release(queues={"default": {}, "mail": {}})
    cluster.nodes["worker1"] = node("worker1", stopped)
    run_undrain(inventory, cluster, "worker1", yes=True)
    assert cluster.done == ["undrain worker1"]


def test_failed_undrain_reports_the_host_state(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes["worker1"] = node("worker1", drained_release())
    cluster.failing = HostError("worker1", "the worker did not start")
    with pytest.raises(FailedError) as raised:
        run_undrain(inventory, cluster, "worker1", yes=True)
    assert "no longer drained" in raised.value.message
    assert "bulkhead drain worker1" in raised.value.hint


# --- restart ------------------------------------------------------------------------------------------------


def test_rolling_restart_skips_drained_hosts(
    cluster: Cluster, inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    run_restart(Operation(inventory, "workers.restart", yes=True), cluster)
    assert cluster.done == ["restart worker1", "restart worker2"]
    cluster.nodes["worker1"] = node("worker1", drained_release())
    cluster.done.clear()
    run_restart(Operation(inventory, "workers.restart", yes=True), cluster)
    assert cluster.done == ["restart worker2"]
    output = capsys.readouterr().out
    assert "worker1 is drained, so it is skipped" in output
    assert "the only active worker host" in output


@pytest.mark.parametrize(
    ("nodes", "brokers_view", "expected_text"),
    [
        ({"worker2": gone("worker2")}, broker_cluster(), "worker2 cannot be reached"),
        ({}, None, "No broker responds"),
        ({"worker2": node("worker2", worker_release(current=None))}, broker_cluster(), "no release yet"),
        (
            {name: node(name, drained_release()) for name in BOTH},
            broker_cluster(),
            "Every worker host is drained",
        ),
    ],
)
def test_restart_preconditions(
    nodes: dict[str, HostFacts], brokers_view: Any, expected_text: str, cluster: Cluster, inventory: Inventory
) -> None:
    cluster.nodes.update(nodes)
    cluster.brokers = brokers_view
    with pytest.raises(RefusedError, match=expected_text):
        run_restart(Operation(inventory, "workers.restart", yes=True), cluster)
    assert cluster.done == []


@pytest.mark.parametrize(
    "silent", [gone("worker1"), HostFacts("worker1", unknown={"release": "no answer in time"})]
)
@pytest.mark.parametrize(("run", "before"), [(run_drain, worker_release()), (run_undrain, drained_release())])
def test_workers_of_a_silent_host_are_reported_as_unknown(run, before, silent, cluster, inventory):
    def stop_responding(host):
        cluster.nodes[host] = silent
        return ""

    cluster.nodes["worker1"] = node("worker1", before)
    cluster.drain = cluster.undrain = stop_responding
    with pytest.raises(FailedError, match=r"worker1 does not report the state of its workers: .*in time"):
        run(inventory, cluster, "worker1", yes=True)


def test_rolling_restart_stops_at_first_failure(cluster: Cluster, inventory: Inventory) -> None:
    cluster.ignores_commands = True
    cluster.nodes["worker1"] = node("worker1", worker_release(queues={"default": {}, "mail": {}}))
    with pytest.raises(FailedError) as raised:
        run_restart(Operation(inventory, "workers.restart", yes=True), cluster)
    assert "no worker consumes default" in raised.value.message
    assert "Not done: worker1 and worker2" in raised.value.message
    assert cluster.done == ["restart worker1"]


@pytest.mark.parametrize(
    ("cause", "kind"), [(HostError("worker1", "lost"), FailedError), (KeyboardInterrupt(), CancelledError)]
)
def test_aborted_restart_reports_progress(
    cause: BaseException, kind: type[FailedError], cluster: Cluster, inventory: Inventory
) -> None:
    cluster.failing = cause
    with pytest.raises(kind) as raised:
        run_restart(Operation(inventory, "workers.restart", yes=True), cluster)
    assert "Not done: worker1 and worker2" in raised.value.message
    assert "bulkhead undrain worker1" in raised.value.hint


def test_fakes_are_healthy() -> None:
    for name in BOTH:
        assert serves(facts(TIERS).nodes[name], TIER) == {"default", "mail", SCHEDULER}
