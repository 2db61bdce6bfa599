"""`bulkhead brokers.restart`: its preconditions, the rolling restart, and failures."""

import json
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import TIERS, all_queues, broker_cluster, facts, gone, outdated, tiers

from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError
from bulkhead.operations.commands.maintenance.brokers import run
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.brokers import service
from bulkhead.operations.tiers.brokers.service import NotNowError
from bulkhead.status.host_facts import HostFacts

NAMES = TIERS["brokers"]


def cluster_nodes(**changes: Any) -> dict[str, HostFacts]:
    """The brokers as all of them see the cluster; keywords go to broker_cluster."""
    healthy = facts(TIERS).nodes
    return {name: replace(healthy[name], broker=broker_cluster(name, **changes)) for name in NAMES}


class Cluster:
    def __init__(self) -> None:
        self.nodes: dict[str, HostFacts] = cluster_nodes()
        self.restarted: list[str] = []
        self.failing: dict[str, BaseException] = {}
        self.after: Callable[[str], None] = lambda _host: None

    def inspect(self) -> Mapping[str, HostFacts]:
        return self.nodes

    def restart(self, host: str) -> None:
        if host in self.failing:
            raise self.failing[host]
        self.restarted.append(host)
        self.after(host)

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(service, "SETTLE_SECONDS", 0)
    return Cluster()


@pytest.fixture
def inventory(tmp_path: Path) -> Inventory:
    return tiers(release_store=str(tmp_path))


def ledger(tmp_path: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (tmp_path / "operations.jsonl").read_text().splitlines()]


def test_rolling_restart_is_recorded(
    cluster: Cluster, inventory: Inventory, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run(Operation(inventory, "brokers.restart", yes=True), cluster)
    assert cluster.restarted == NAMES
    output = capsys.readouterr().out
    assert "mq1  leads default, mail and dead_letters" in output
    assert "[3/3]" in output
    assert [(line["event"], line.get("host")) for line in ledger(tmp_path)] == [
        ("began", None), ("restarted", "mq1"), ("restarted", "mq2"), ("restarted", "mq3"), ("ended", None),
    ]  # fmt: skip


def test_a_dry_run_changes_nothing(cluster: Cluster, inventory: Inventory, tmp_path: Path) -> None:
    run(Operation(inventory, "brokers.restart", dry_run=True), cluster)
    assert cluster.restarted == []
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("nodes", "expected_text", "hint"),
    [
        ({**cluster_nodes(), "mq2": gone("mq2")}, "mq2 is unreachable", "ssh mq2"),
        (
            {**cluster_nodes(), "mq3": HostFacts("mq3", unknown={"members": "connection refused"})},
            "mq3 does not respond (connection refused)",
            "rabbitmq-member revive",
        ),
        (cluster_nodes(mq2={"running": False}), "does not see mq2", "cluster_status"),
        (cluster_nodes(mq2={"drained": True}), "mq2 is drained", "rabbitmq-member revive"),
        (cluster_nodes(mq1={"memory_alarm": True}), "mq1 has an alarm for memory", "bulkhead queues"),
        (cluster_nodes(mq1={"disk_alarm": True}), "mq1 has an alarm for disk", "bulkhead queues"),
        (
            cluster_nodes(queues=all_queues(mail={"online": ("mq1", "mq3")})),
            "Queue mail has an offline replica on mq2",
            "Wait",
        ),
        ({"mq1": cluster_nodes()["mq1"]}, "There are 1 brokers", "manually"),
    ],
)
def test_unhealthy_cluster_is_refused(
    nodes: dict[str, HostFacts],
    expected_text: str,
    hint: str,
    cluster: Cluster,
    inventory: Inventory,
    tmp_path: Path,
) -> None:
    cluster.nodes = nodes
    with pytest.raises(RefusedError) as refused:
        run(Operation(inventory, "brokers.restart", yes=True), cluster)
    assert expected_text in refused.value.message
    assert hint in refused.value.hint
    assert cluster.restarted == []
    assert list(tmp_path.iterdir()) == []


def test_stale_replica_report_does_not_block_restart(cluster: Cluster, inventory: Inventory) -> None:
    cluster.nodes = outdated(cluster_nodes())
    run(Operation(inventory, "brokers.restart", yes=True), cluster)
    assert cluster.restarted == NAMES


@pytest.mark.parametrize("critical", [None, frozenset({"mail"})])
def test_unresponsive_replica_blocks_restart(
    critical: frozenset[str] | None, cluster: Cluster, inventory: Inventory
) -> None:
    cluster.nodes = outdated(cluster_nodes(), mq3=critical)
    with pytest.raises(RefusedError, match="Queue mail has an offline replica on mq1 and mq3"):
        run(Operation(inventory, "brokers.restart", yes=True), cluster)


def test_unknown_queue_state_blocks_restart(cluster: Cluster, inventory: Inventory) -> None:
    silent = {name: replace(broker_cluster(name), queues=None) for name in NAMES}
    cluster.nodes = {name: replace(node, broker=silent[name]) for name, node in cluster.nodes.items()}
    with pytest.raises(RefusedError, match="a restart may be unsafe"):
        run(Operation(inventory, "brokers.restart", yes=True), cluster)


def test_refusal_on_first_host_is_a_refusal(cluster: Cluster, inventory: Inventory) -> None:
    cluster.failing["mq1"] = NotNowError("mq1", "the broker was not restarted: mq2 is not running.")
    with pytest.raises(RefusedError, match="mq2 is not running"):
        run(Operation(inventory, "brokers.restart", yes=True), cluster)


def test_refusal_on_later_host_reports_progress(cluster: Cluster, inventory: Inventory) -> None:
    cluster.failing["mq2"] = NotNowError("mq2", "the broker was not restarted: no majority.")
    with pytest.raises(FailedError, match=r"Done: mq1\. Not done: mq2 and mq3"):
        run(Operation(inventory, "brokers.restart", yes=True), cluster)


@pytest.mark.parametrize(
    ("cause", "kind"),
    [(HostError("mq2", "the connection was lost"), FailedError), (KeyboardInterrupt(), CancelledError)],
)
def test_interrupted_restart_gives_the_revive_command(
    cause: BaseException, kind: type[FailedError], cluster: Cluster, inventory: Inventory, tmp_path: Path
) -> None:
    cluster.failing["mq2"] = cause
    with pytest.raises(kind) as raised:
        run(Operation(inventory, "brokers.restart", yes=True), cluster)
    assert "mq2" in raised.value.message
    assert "ssh mq2 sudo /usr/local/lib/bulkhead/rabbitmq-member revive" in raised.value.hint
    assert cluster.restarted == ["mq1"]
    assert ledger(tmp_path)[-1]["result"] == kind.__name__


def test_restart_stops_if_the_cluster_does_not_recover(cluster: Cluster, inventory: Inventory) -> None:
    def breaks(_host: str) -> None:
        cluster.nodes = cluster_nodes(queues=all_queues(mail={"online": ("mq2", "mq3")}))

    cluster.after = breaks
    with pytest.raises(FailedError, match=r"still unhealthy.*Queue mail"):
        run(Operation(inventory, "brokers.restart", yes=True), cluster)
    assert cluster.restarted == ["mq1"]
