"""`bulkhead db.*`: their refusals, the order of their steps, and their failures."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from clock_fake import Clock
from cluster_fakes import HOSTS, cluster_of, facts, gone, inventory

from bulkhead.cluster import patroni
from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError, SettingsError
from bulkhead.node.databases import etcd_versions
from bulkhead.operations.commands.databases import reinit, switchover
from bulkhead.operations.commands.maintenance import databases as patch
from bulkhead.operations.skeleton import machine
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases import members
from bulkhead.operations.tiers.databases import service as tier
from bulkhead.operations.tiers.databases import switchover as databases_switchover
from bulkhead.status.host_facts import Etcd, HostFacts

NAMES = HOSTS["databases"]


class Cluster:
    """Three members under Patroni, which does what patronictl asks for."""

    def __init__(self) -> None:
        self.leader: str | None = "db1"
        self.changes: dict[str, dict[str, Any]] = {}  # of members, as the primary sees them
        self.nodes: dict[str, HostFacts] = {}  # overrides a host's report
        self.watch: dict[str, patroni.Watch] = {}
        self.paused = False
        self.log: list[str] = []
        self.refusal = ""
        self.held = False
        self.upstream = "db1"  # of the other standby
        self.routes: list[tuple[str, str]] = []
        self.failing: dict[str, BaseException] = {}
        self.etcd_program = "/opt/etcd-3.5.30-2"
        self.preview = ""
        self.boots = 0
        self.copies = 0
        self.on_disk: list[str] = []

    def inspect(self) -> Mapping[str, HostFacts]:
        base = cluster_of(NAMES, self.leader)
        cluster_members = tuple(
            member if member.is_primary else replace(member, **self.changes.get(member.name, {}))
            for member in base.members
        )
        cluster = replace(base, members=cluster_members, paused=self.paused)
        healthy = facts().nodes
        return {
            name: self.nodes.get(name)
            or replace(
                healthy[name],
                patroni=patroni.PatroniState(
                    "primary" if name == self.leader else "replica",
                    "running",
                    cluster,
                    self.watch.get(name, patroni.Watch()),
                ),
            )
            for name in NAMES
        }

    def work(self, host: str, command: str, seconds: float) -> str:
        assert seconds > 0
        arguments = command.split()
        for part, error in self.failing.items():
            if part in command:
                raise error
        if command == databases_switchover.CHECKPOINT:
            assert not self.held, "clients must not wait for a checkpoint"
            return ""
        if arguments[:2] == ["patronictl", "reinit"]:
            self.log.append(f"clone {host}")
            self.copies += 1
            return "Success: reinitialize for member"
        if command == reinit.COPY:
            return self.on_disk.pop(0) if self.on_disk else str(self.copies)
        if command == reinit.RECEIVER:
            return "streaming\n"
        if command == machine.CLEAN_UP:
            return ""
        if command == tier.ETCD_PROGRAM:
            return f"ExecStart={{ path={self.etcd_program} ; argv[]={self.etcd_program} }}"
        if command == tier.PREVIEW:
            return self.preview
        if "boot_id" in command:
            return str(self.boots)
        self.log.append(f"{host}: {'write' if 'psql' in command else arguments[-1]}")
        return ""

    @contextmanager
    def clients_held(self) -> Iterator[Any]:
        self.held = True
        yield lambda old, new: self.routes.append((old, new))
        self.held = False

    def switch(self, leader: str, candidate: str, seconds: float) -> str:
        assert seconds > 0
        assert self.held
        self.log.append(f"{leader} to {candidate}")
        if not self.refusal:
            self.leader = candidate
        return self.refusal

    @contextmanager
    def prepare_follow(self, old: str, new: str, _seconds: float):
        def follow() -> None:
            assert old != new == self.leader
            self.upstream = new

        yield follow

    def reboot(self, host: str) -> None:
        assert host != self.leader, "the primary must switch over first"
        self.log.append(f"{host}: reboot")
        self.boots += 1

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"


@pytest.fixture
def cluster(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setattr(reinit, "time", clock)
    return Cluster()


@pytest.fixture
def environment(tmp_path: Path) -> Inventory:
    return inventory(release_store=str(tmp_path))


def ledger(tmp_path: Path) -> list[tuple[str, str | None]]:
    lines = (tmp_path / "operations.jsonl").read_text().splitlines()
    return [(entry["event"], entry.get("host")) for entry in map(json.loads, lines)]


def switch_over(environment: Inventory, cluster: Cluster, host: str | None = None, **options: bool) -> None:
    switchover.run(Operation(environment, "db.switchover", **{"yes": True, **options}), cluster, host)


def run_patch(
    environment: Inventory, cluster: Cluster, host: str | None = None, *, reboots: bool = True
) -> None:
    patch.run(Operation(environment, "db.patch", yes=True), cluster, host, reboots=reboots)


def run_reinit(environment: Inventory, cluster: Cluster, host: str) -> None:
    reinit.run(Operation(environment, "db.reinit", yes=True), cluster, host)


# --- switchover


def test_the_most_current_standby_takes_over(
    environment: Inventory, cluster: Cluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.changes["db2"] = {"lag_bytes": 16_000_000}
    switch_over(environment, cluster)
    assert cluster.log == ["db1 to db3", "db3: write"]
    assert cluster.routes == [("db1", "db3")]
    assert cluster.upstream == "db3"
    assert "db3 takes over from db1. It is 0 B behind." in capsys.readouterr().out
    assert ledger(tmp_path) == [("began", "db3"), ("leads", "db3"), ("ended", None)]


def test_a_host_can_be_chosen(environment: Inventory, cluster: Cluster) -> None:
    switch_over(environment, cluster, "db2")
    assert cluster.leader == "db2"


def test_switchover_to_the_primary_does_nothing(environment: Inventory, cluster: Cluster) -> None:
    switch_over(environment, cluster, "db1")
    assert cluster.log == []


def test_a_dry_run_changes_nothing(environment: Inventory, cluster: Cluster, tmp_path: Path) -> None:
    switch_over(environment, cluster, dry_run=True)
    assert cluster.log == []
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("standbys", "message"),
    [
        ({"state": "running"}, "db2 is not streaming (running); db3 is not streaming"),
        ({"role": "replica"}, "db2 is not a synchronous standby yet"),
        ({"lag_bytes": 10**9}, "db2 is 1.0 GB behind"),
    ],
)
def test_switchover_needs_an_eligible_standby(
    standbys: dict[str, Any], message: str, environment: Inventory, cluster: Cluster
) -> None:
    cluster.changes = dict.fromkeys(("db2", "db3"), standbys)
    with pytest.raises(RefusedError) as refused:
        switch_over(environment, cluster)
    assert message in refused.value.message
    assert cluster.log == []


def test_chosen_host_must_be_eligible(environment: Inventory, cluster: Cluster) -> None:
    cluster.nodes["db2"] = gone("db2")
    with pytest.raises(RefusedError, match="db2 is unreachable"):
        switch_over(environment, cluster, "db2")
    switch_over(environment, cluster)  # db3 is reachable


def test_switchover_is_refused_without_a_primary_or_while_paused(
    environment: Inventory, cluster: Cluster
) -> None:
    cluster.paused = True
    with pytest.raises(RefusedError, match="paused") as refused:
        switch_over(environment, cluster)
    assert "ssh db1 sudo patronictl resume" in refused.value.hint
    cluster.leader = None
    with pytest.raises(RefusedError, match="no primary"):
        switch_over(environment, cluster)


def test_a_refusal_of_patroni_is_reported(environment: Inventory, cluster: Cluster) -> None:
    cluster.refusal = "no good candidates have been found"
    with pytest.raises(FailedError, match=r"db2 did not take over from db1: .*no good candidates"):
        switch_over(environment, cluster)
    assert cluster.routes == []
    assert cluster.upstream == "db1"


def test_failed_write_on_the_new_primary_is_a_failure(environment: Inventory, cluster: Cluster) -> None:
    cluster.failing["pg_logical_emit_message"] = HostError("db2", "could not write")
    with pytest.raises(
        FailedError, match="db2 is the primary, but a write there failed: db2: could not write"
    ):
        switch_over(environment, cluster)


def test_old_primary_that_does_not_rejoin_is_reported(environment: Inventory, cluster: Cluster) -> None:
    cluster.changes["db1"] = {"state": "stopped"}
    with pytest.raises(
        FailedError, match=r"db2 is the primary and accepts writes, but .*db1 is not streaming"
    ):
        switch_over(environment, cluster)


# --- patch


def test_primary_is_patched_last_after_a_switchover(
    environment: Inventory, cluster: Cluster, tmp_path: Path
) -> None:
    run_patch(environment, cluster)
    assert [line for line in cluster.log if line.endswith("reboot") or " to " in line] == [
        "db2: reboot", "db3: reboot", "db1 to db2", "db1: reboot",
    ]  # fmt: skip
    assert [host for event, host in ledger(tmp_path) if event == "patched"] == ["db2", "db3", "db1"]


def test_only_one_host_and_no_reboot(environment: Inventory, cluster: Cluster) -> None:
    run_patch(environment, cluster, "db3", reboots=False)
    assert cluster.log == ["db3: update", "db3: upgrade", "db3: patroni.service"]


@pytest.mark.parametrize(
    ("nodes", "message"),
    [
        ({"db2": gone("db2")}, "db2 is unreachable"),
        (
            {
                "db3": replace(
                    Cluster().inspect()["db3"], etcd=Etcd(healthy=False, is_leader=False, reason="slow")
                )
            },
            "etcd is not healthy on db3",
        ),
    ],
)
def test_degraded_cluster_is_not_patched(
    nodes: dict[str, HostFacts], message: str, environment: Inventory, cluster: Cluster
) -> None:
    cluster.nodes = nodes
    with pytest.raises(RefusedError, match=message):
        run_patch(environment, cluster)
    assert cluster.log == []


def test_patch_stops_at_the_first_host_that_does_not_return(environment: Inventory, cluster: Cluster) -> None:
    reboot = cluster.reboot

    def breaks(host: str) -> None:
        reboot(host)
        cluster.changes[host] = {"state": "start failed"}

    cluster.reboot = breaks  # type: ignore[method-assign]
    with pytest.raises(FailedError, match=r"db2 is still unhealthy[\s\S]*Not done: db2, db3 and db1"):
        run_patch(environment, cluster)
    assert cluster.boots == 1


def test_single_database_host_announces_downtime(cluster: Cluster) -> None:
    service = tier.DatabaseService(["db1"], cluster)
    assert not service.why_manual("db1")
    assert service.check(["db1"])[0].startswith("Downtime")
    service.require_spare("db1")


def test_apt_does_not_replace_the_running_etcd(environment: Inventory, cluster: Cluster) -> None:
    cluster.preview = "Inst etcd-server [3.5.16-4] (3.6.6-1 Debian:14/stable [amd64])\n"
    pinned, cluster.etcd_program = cluster.etcd_program, "/usr/bin/etcd"
    with pytest.raises(FailedError, match="db2 was not upgraded") as failed:
        run_patch(environment, cluster)
    assert "bulkhead converge" in failed.value.hint
    assert cluster.log == ["db2: update"]
    cluster.etcd_program = pinned
    run_patch(environment, cluster, "db2")


@pytest.mark.parametrize(
    ("etcd", "patroni", "expected"),
    [((3, 5, 16), (4, 0, 7), True), ((3, 5, 30), (4, 0, 7), False), ((3, 5, 30), (4, 1, 6), True)],
)
def test_later_etcd_needs_a_later_patroni(
    etcd: etcd_versions.Version, patroni: etcd_versions.Version, expected: bool
) -> None:
    assert etcd_versions.can_serve_patroni(etcd, patroni) is expected


@pytest.mark.parametrize(
    ("new", "members", "reason"),
    [
        ("3.5.28", ["3.5.16", "3.5.16"], ""),
        ("3.6.6", ["3.5.26", "3.6.6"], ""),  # the second member of three
        ("3.6.6", ["3.6.6", "3.5.25"], "every member must have 3.5.26 or later first"),
        ("3.7.0", ["3.6.1"], ""),
        ("3.7.0", ["3.5.26"], "one minor version at a time"),
        ("4.0.0", ["3.7.0"], "one minor version at a time"),
        ("3.5.16", ["3.6.6"], "which is newer"),
    ],
)
def test_versions_of_etcd_in_one_cluster(new: str, members: list[str], reason: str) -> None:
    def version(text: str) -> etcd_versions.Version:
        parsed = etcd_versions.version_of(text)
        assert parsed
        return parsed

    problem = etcd_versions.why_apart(version(new), map(version, members))
    assert problem.endswith(reason)
    assert bool(problem) == bool(reason)


def test_interrupt_reports_the_completed_hosts(environment: Inventory, cluster: Cluster) -> None:
    cluster.failing["upgrade"] = KeyboardInterrupt()
    with pytest.raises(CancelledError, match="Done: none"):
        run_patch(environment, cluster)


# --- reinit


def test_a_standby_is_cloned(
    environment: Inventory, cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.watch["db2"] = patroni.Watch(not_cloned="own rows")
    run_reinit(environment, cluster, "db2")
    assert cluster.log == ["clone db2"]
    assert "db2 has rows that db1 lacks. They will be lost." in capsys.readouterr().out


def test_clone_ignores_the_old_data_directory(environment: Inventory, cluster: Cluster) -> None:
    """Patroni still reports the old copy, which streamed."""
    cluster.on_disk = ["0", "0", ""]
    run_reinit(environment, cluster, "db2")
    assert cluster.on_disk == []


def test_reinit_refuses_the_primary_and_the_last_standby(environment: Inventory, cluster: Cluster) -> None:
    with pytest.raises(RefusedError, match="db1 is the primary"):
        run_reinit(environment, cluster, "db1")
    cluster.changes["db3"] = {"state": "running"}
    with pytest.raises(RefusedError, match="only db1 would have every commit: db3 is not streaming"):
        run_reinit(environment, cluster, "db2")
    assert cluster.log == []


def test_a_clone_without_progress_has_failed(
    environment: Inventory, cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster.changes["db2"] = {"state": patroni.CLONING}
    cluster.watch["db1"] = patroni.Watch(clones={"db2": (5_000_000, 20_000_000)})
    with pytest.raises(FailedError, match="made no progress for 600 s"):
        run_reinit(environment, cluster, "db2")


# --- hosts


def test_a_host_of_another_group_is_refused(environment: Inventory) -> None:
    with pytest.raises(SettingsError, match="'app1' is not a database host"):
        members.require(environment, "app1")
    with pytest.raises(RefusedError, match="has no databases"):
        members.require(inventory({**HOSTS, "databases": []}), None)
