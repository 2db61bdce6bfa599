"""`bulkhead volumes`, `repos.move`, `volumes.evacuate` and `volumes.confirm`, on a fake cluster."""

import contextlib
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as plain_inventory
from finding_checks import codes

from bulkhead.cluster.connections import Result
from bulkhead.config.environment import Volume
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.errors import (
    CancelledError,
    CutOffError,
    FailedError,
    HostError,
    RefusedError,
    SettingsError,
    UnreachableError,
)
from bulkhead.operations.commands.storage import volume_screen, volumes
from bulkhead.operations.commands.storage.cluster import (
    Outcome,
    Repository,
    RepositoryMove,
    StorageCluster,
)
from bulkhead.operations.commands.storage.volume_screen import combine
from bulkhead.operations.commands.storage.volumes import (
    BATCH_BYTES,
    BATCH_COUNT,
    MOST_FAILURES,
    batches,
    left,
    run_confirm,
    run_evacuate,
    run_move,
)
from bulkhead.operations.skeleton.operation import Operation
from tests.unit.config.test_application import FORGE, VOLUME


class Cluster:
    def __init__(self, count: int = 3) -> None:
        self.volumes: Mapping[str, str] = {
            "a": "read_only", "b": "active", "c": "active", "old": "retired",
        }  # fmt: skip
        self.where = {f"alice/r{number}": "a" for number in range(count)}
        self.kept: list[RepositoryMove] = []
        self.calls: list[list[str]] = []
        self.bad: dict[str, str] = {}
        self.failing: BaseException | None = None
        self.liar = False

    def inspect(self, *names: str, volume: str = "") -> tuple[list[Repository], list[RepositoryMove]]:
        chosen = [name for name in self.where if name in names or (volume and self.where[name] == volume)]
        return [Repository(name, self.where[name], 1000) for name in chosen], self.kept

    def move(self, names: Sequence[str], target: str) -> list[Outcome]:
        self.calls.append(list(names))
        if self.failing:
            raise self.failing
        outcomes = []
        for name in names:
            if name in self.bad:
                outcomes.append(Outcome(name, False, self.bad[name]))
                continue
            if not self.liar:
                self.kept.append(RepositoryMove(name, "switched", self.where[name], target or "b", 1000))
                self.where[name] = target or "b"
            outcomes.append(Outcome(name, True, target=target or "b", frozen_milliseconds=40))
        return outcomes

    def confirm(self, volume: str) -> list[Outcome]:
        removed = [move for move in self.kept if move.source == volume]
        self.kept = [move for move in self.kept if move.source != volume]
        return [
            Outcome(move.name, move.name not in self.bad, self.bad.get(move.name, "")) for move in removed
        ]


@pytest.fixture
def environment(tmp_path: Path) -> Inventory:
    return plain_inventory(release_store=str(tmp_path))


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def move(environment: Inventory, cluster: Cluster, name: str, target: str, **options: bool) -> None:
    run_move(Operation(environment, f"repos.move {name} {target}", **options), cluster, name, target)


def evacuate(environment: Inventory, cluster: Cluster, volume: str, **options: bool) -> None:
    run_evacuate(Operation(environment, f"volumes.evacuate {volume}", **options), cluster, volume)


def confirm(environment: Inventory, cluster: Cluster, volume: str, **options: bool) -> None:
    run_confirm(Operation(environment, f"volumes.confirm {volume}", **options), cluster, volume)


def ledger_of(environment: Inventory) -> list[dict[str, Any]]:
    return [
        json.loads(line) for line in (store_of(environment) / "operations.jsonl").read_text().splitlines()
    ]


def test_a_move(environment: Inventory, cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    move(environment, cluster, "alice/r1", "b", yes=True)
    assert cluster.where == {"alice/r0": "a", "alice/r1": "b", "alice/r2": "a"}
    assert "bulkhead volumes.confirm a" in capsys.readouterr().out
    assert [entry["event"] for entry in ledger_of(environment)] == ["began", "moved", "ended"]


def test_a_dry_run_calls_nothing(environment: Inventory, cluster: Cluster) -> None:
    move(environment, cluster, "alice/r1", "b", dry_run=True)
    evacuate(environment, cluster, "a", dry_run=True)
    cluster.kept = [RepositoryMove("alice/r0", "switched", "a", "b", 1)]
    confirm(environment, cluster, "a", dry_run=True)
    assert cluster.calls == []
    assert cluster.kept


def test_second_run_has_nothing_to_do(
    environment: Inventory, cluster: Cluster, capsys: pytest.CaptureFixture[str]
) -> None:
    move(environment, cluster, "alice/r1", "b", yes=True)
    move(environment, cluster, "alice/r1", "b", yes=True)
    evacuate(environment, cluster, "a", yes=True)
    evacuate(environment, cluster, "a", yes=True)
    confirm(environment, cluster, "a", yes=True)
    confirm(environment, cluster, "a", yes=True)
    assert capsys.readouterr().out.count("Nothing to do") == 3
    assert sorted(name for call in cluster.calls for name in call) == ["alice/r0", "alice/r1", "alice/r2"]


@pytest.mark.parametrize(
    ("target", "error", "message"),
    [
        ("nowhere", SettingsError, "nowhere is not a volume"),
        ("old", RefusedError, "retired"),
        ("a", RefusedError, "must be active"),
    ],
)
def test_invalid_target_volume_is_refused(
    environment: Inventory, cluster: Cluster, target: str, error: type[Exception], message: str
) -> None:
    with pytest.raises(error, match=message):
        move(environment, cluster, "alice/r1", target, yes=True)
    assert cluster.calls == []


def test_old_copy_blocks_the_next_move(environment: Inventory, cluster: Cluster) -> None:
    move(environment, cluster, "alice/r1", "b", yes=True)
    with pytest.raises(RefusedError, match=r"a still has the old copy.*\n.*volumes\.confirm a"):
        move(environment, cluster, "alice/r1", "c", yes=True)


def test_a_move_that_fails_says_where_the_repository_is(environment: Inventory, cluster: Cluster) -> None:
    cluster.bad = {"alice/r1": "the copy is not sound"}
    with pytest.raises(FailedError, match=r"not sound\. It is still on a"):
        move(environment, cluster, "alice/r1", "b", yes=True)


def test_applications_result_is_verified(environment: Inventory, cluster: Cluster) -> None:
    cluster.liar = True
    with pytest.raises(FailedError, match="should have left a"):
        move(environment, cluster, "alice/r1", "b", yes=True)


def test_evacuation_runs_in_batches_with_an_estimate(
    environment: Inventory, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(volumes, "left", lambda done, total, _seconds: f", {done * 100 // total} %")
    cluster = Cluster(count=BATCH_COUNT + 1)
    evacuate(environment, cluster, "a", yes=True)
    assert [len(call) for call in cluster.calls] == [BATCH_COUNT, 1]
    assert set(cluster.where.values()) == {"b"}
    out = capsys.readouterr().out
    assert "97 %" in out
    assert "each frozen for at most 40 ms" in out
    assert "bulkhead volumes.confirm a" in out


def test_interrupted_evacuation_resumes(environment: Inventory, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(count=BATCH_COUNT + 5)
    moved = cluster.move

    def once(names: Sequence[str], target: str) -> list[Outcome]:
        if cluster.calls:
            raise HostError("app1", "the connection was lost")
        return moved(names, target)

    with monkeypatch.context() as lost:
        lost.setattr(cluster, "move", once)
        with pytest.raises(FailedError, match=r"app1.*\n.*Continue: bulkhead volumes\.evacuate a"):
            evacuate(environment, cluster, "a", yes=True)
    evacuate(environment, cluster, "a", yes=True)
    assert [len(call) for call in cluster.calls] == [BATCH_COUNT, 5]


def test_ctrl_c_says_that_nothing_is_writable_twice(environment: Inventory, cluster: Cluster) -> None:
    cluster.failing = KeyboardInterrupt()
    with pytest.raises(CancelledError, match="two writable copies"):
        evacuate(environment, cluster, "a", yes=True)


def test_losing_all_servers_is_a_failure_not_a_refusal(environment: Inventory, cluster: Cluster) -> None:
    cluster.failing = RefusedError("No application server is reachable (app1 and app2).")
    with pytest.raises(
        FailedError, match=r"No application server.*\n.*Continue: bulkhead volumes\.evacuate a"
    ):
        evacuate(environment, cluster, "a", yes=True)


def test_failures_have_a_budget_and_are_named(environment: Inventory) -> None:
    cluster = Cluster(count=BATCH_COUNT + 5)
    cluster.bad = {f"alice/r{number}": "busy" for number in range(MOST_FAILURES)}
    with pytest.raises(FailedError, match="The evacuation stopped"):
        evacuate(environment, cluster, "a", yes=True)
    assert len(cluster.calls) == 1
    few = Cluster()
    few.bad = {"alice/r1": "busy"}
    with pytest.raises(FailedError, match="1 of 3 repositories are still on a:\n  alice/r1: busy"):
        evacuate(environment, few, "a", yes=True)


def test_an_evacuation_refuses_an_active_volume_and_one_without_another(
    environment: Inventory, cluster: Cluster
) -> None:
    with pytest.raises(RefusedError, match=r"active, so it would get new repositories(.|\n)*read_only"):
        evacuate(environment, cluster, "b", yes=True)
    cluster.volumes = {"a": "read_only"}
    with pytest.raises(RefusedError, match="no other active volume"):
        evacuate(environment, cluster, "a", yes=True)


def test_unconfirmed_moves_block_an_evacuation(environment: Inventory, cluster: Cluster) -> None:
    cluster.kept = [RepositoryMove("alice/r0", "switched", "c", "a", 1)]
    with pytest.raises(RefusedError, match=r"volumes\.confirm c"):
        evacuate(environment, cluster, "a", yes=True)


def test_old_copies_that_stay_are_named(environment: Inventory, cluster: Cluster) -> None:
    cluster.kept = [RepositoryMove("alice/r0", "switched", "a", "b", 1)]
    cluster.bad = {"alice/r0": "the copy on b is not sound"}
    with pytest.raises(FailedError, match="1 old copies on a were not removed:\n  alice/r0: the copy"):
        confirm(environment, cluster, "a", yes=True)


def test_batches_are_limited_by_count_and_size() -> None:
    sizes = [1, BATCH_BYTES, 1, *[1] * BATCH_COUNT]
    groups = batches(Repository(str(number), "a", size) for number, size in enumerate(sizes))
    assert [len(batch) for batch in groups] == [1, 1, BATCH_COUNT, 1]


@pytest.mark.parametrize(
    ("done", "seconds", "message"), [(0, 5, ""), (100, 5, ""), (25, 20, ", about 1:00 left")]
)
def test_estimates(done: int, seconds: float, message: str) -> None:
    assert left(done, 100, seconds) == message


def volume(name: str, **changes: Any) -> Volume:
    return Volume(**{**VOLUME, "id": name, "quota_gigabytes": 10, **changes})


def answer(**volumes_: Any) -> dict[str, Any]:
    return {"volumes": volumes_, "repositories": {"a": {"count": 4, "size_bytes": 9}}, "kept": {"a": 2}}


def test_reports_of_all_clients_are_combined() -> None:
    healthy = {"used_bytes": 10**9, "write_milliseconds": 3.5}
    rows = combine(
        [volume("a"), volume("b"), volume("old", state="retired")],
        {
            "app1": answer(a=healthy, b={**healthy, "used_bytes": 10**10}),
            "app2": answer(a={"error": "no answer within 5 s"}, b={**healthy, "write_milliseconds": 900.0}),
            "worker1": UnreachableError("worker1", "no SSH session"),
            "worker2": answer(a=healthy),
        },
    )
    a, b = rows
    assert (a.repositories, a.kept, a.used_bytes) == (4, 2, 10**9)
    assert codes(a) == [("volume_write_failed", "a")] * 2
    assert codes(b) == [("volume_write_failed", "b")] * 2 + [("volume_write_slow", "b"), ("volume_full", "b")]
    values = ["app2: no answer", "worker1: no SSH", "worker1: no SSH", "worker2", "app2 (900 ms)", "b"]
    assert all(value in finding.what for value, finding in zip(values, a.findings + b.findings, strict=True))
    assert volume_screen.table(rows).row_count == 2
    assert "bulkhead repos.move" in b.findings[-1].hint
    assert "nfs1" in b.findings[0].hint


@pytest.mark.parametrize(
    ("inodes", "used_inodes", "shown", "expected"),
    [
        (1000, 500, "50%", []),
        (1000, 950, "95%", [("volume_inodes_low", "a")]),
        (0, 0, "", []),  # a file system without a fixed number of inodes
        (None, None, "", []),  # an application that does not report them
    ],
)
def test_a_volume_without_inodes_is_full(
    inodes: int | None, used_inodes: int | None, shown: str, expected: list[tuple[str, str]]
) -> None:
    report = {"used_bytes": 10**9, "write_milliseconds": 3.5}
    if inodes is not None:
        report |= {"inodes": inodes, "used_inodes": used_inodes}
    (row,) = combine([volume("a")], {"app1": answer(a=report)})
    assert (row.inodes, row.used_inodes) == (inodes, used_inodes)
    assert codes(row) == expected
    assert list(volume_screen.table([row]).columns[4].cells) == [shown]


def test_read_only_volume_has_no_write_latency() -> None:
    report = {"used_bytes": 10**9, "write_milliseconds": None}
    (row,) = combine([volume("a", state="read_only")], {"app1": answer(a=report), "app2": answer(a=report)})
    assert (row.writes, row.findings, row.used_bytes) == ({}, [], 10**9)


@pytest.mark.parametrize(("used_bytes", "code"), [(10**9, 0), (10**10, 5)])
def test_volumes_screen_lists_volumes_and_sets_the_exit_code(
    used_bytes: int,
    code: int,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    report = answer(volume1={"used_bytes": used_bytes, "write_milliseconds": 3.5})
    monkeypatch.setattr(StorageCluster, "measure", lambda _self: {"app1": report})
    monkeypatch.setattr(
        volume_screen,
        "cluster",
        lambda: contextlib.nullcontext((with_volumes(quota_gigabytes=10), None)),
    )
    assert volume_screen.run() == code
    shown = capsys.readouterr().out
    assert "volume1" in shown
    assert ("HEALTHY" in shown) == (code == 0)
    assert volume_screen.run(as_json=True) == code
    document = json.loads(capsys.readouterr().out)
    assert (document["exit_code"], len(document["findings"])) == (code, 1 if code else 0)


class Wire:
    """Connections that return preset results."""

    def __init__(self, *answers: Result | Exception) -> None:
        self.answers = list(answers)
        self.sent: list[tuple[str, str]] = []

    def run(self, host: Any, command: str, **_options: Any) -> Result:
        self.sent.append((host.name, command))
        result = self.answers.pop(0)
        if isinstance(result, Exception):
            raise result
        return result


def with_volumes(**changes: Any) -> Inventory:
    application = {**FORGE, "storage": ["python", "manage.py", "storage"]}
    return plain_inventory(application=application, volumes=[{**VOLUME, **changes}])


def real(wire: Any) -> StorageCluster:
    return StorageCluster(with_volumes(), wire, None)


ROW = json.dumps({"name": "alice/x", "kind": "git", "volume": "a", "size_bytes": 5, "frozen_for": ""})
MOVE_ROW = json.dumps(
    {"name": "alice/y", "state": "switched", "source": "a", "target": "b", "size_bytes": 5, "newer": 1}
)


def test_unreachable_server_is_skipped() -> None:
    wire = Wire(UnreachableError("app1", "no SSH session"), Result(f"noise\n{ROW}\n{MOVE_ROW}\n", "", 0))
    repositories, moves = real(wire).inspect(volume="a")
    assert repositories == [Repository("alice/x", "a", 5)]
    assert moves == [RepositoryMove("alice/y", "switched", "a", "b", 5)]
    host, command = wire.sent[1]
    assert host == "app2"
    assert command.endswith(" /usr/local/lib/bulkhead/release run python manage.py storage list --volume a")


def test_move_is_not_retried_after_a_lost_connection() -> None:
    wire = Wire(CutOffError("app1", "the session was lost"))
    with pytest.raises(CutOffError):
        real(wire).move(["alice/x"], "b")
    assert len(wire.sent) == 1


def test_query_is_retried_after_a_lost_connection() -> None:
    wire = Wire(CutOffError("app1", "the session was lost"), Result(f"{ROW}\n", "", 0))
    assert real(wire).inspect(volume="a")[0] == [Repository("alice/x", "a", 5)]


def test_command_error_is_reported() -> None:
    with pytest.raises(HostError, match="There is no repository alice/z"):
        real(Wire(Result("", "CommandError: There is no repository alice/z.\n", 1))).inspect("alice/z")


def test_an_inventory_without_volumes() -> None:
    wire: Any = Wire()
    with pytest.raises(RefusedError, match="no volumes"):
        StorageCluster(plain_inventory(application=FORGE), wire, None)


def test_invalid_volume_is_named() -> None:
    wire: Any = Wire()
    with pytest.raises(SettingsError, match=r"volumes\.0\.state"):
        StorageCluster(with_volumes(state="full"), wire, None)
