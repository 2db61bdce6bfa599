"""`bulkhead db.restore`: its refusals, its order, and how an interrupted one resumes or rolls back."""

import json
import shlex
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cluster_fakes import inventory as plain_inventory

from bulkhead.cluster import history as shared_history
from bulkhead.cluster import patroni
from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, HostError, OvertakenError, RefusedError
from bulkhead.operations.commands.restore.run import RestoreRequest, run
from bulkhead.operations.skeleton.moment import Moment
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore.choice import no_backup
from bulkhead.operations.tiers.databases.restore.members import follows
from bulkhead.operations.tiers.databases.restore.plan import DatabaseHost, RestorePlan
from bulkhead.operations.tiers.databases.restore.source import Backup, Source

HOUR = 3600.0
GB = 10**9


class Databases:
    """db1 is the primary. `failing`: an error to raise at a step."""

    absent = ()

    def __init__(self) -> None:
        now = time.time()
        self.backup = Backup("first", "full", now - 5 * HOUR, now - 4 * HOUR, 24 * GB)
        self.members = {
            name: DatabaseHost(name, name == "db1", name != "db1", 7, now, 20 * GB, 30 * GB)
            for name in ("db1", "db2", "db3")
        }
        self.calls: list[str] = []
        self.failing: dict[str, BaseException] = {}

    def _call(self, *parts: str) -> None:
        step = " ".join(parts)
        if step in self.failing:
            raise self.failing.pop(step)
        self.calls.append(step)

    def inspect(self) -> Mapping[str, DatabaseHost]:
        return self.members

    def source(self, _host: str, moment: Moment, _live_timeline: int | None) -> Source:
        if moment.at.timestamp() < self.backup.ended:
            raise no_backup(moment, self.backup.ended)
        return Source(self.backup, "7")

    def migrations_since(self, *_: object) -> list[str]:
        return []

    def restore(self, plan: RestorePlan, _note: Callable[[str], None]) -> Mapping[str, Any]:
        self._call("restore", plan.host)
        return {"timeline": 8, "last_commit": "13:59:58", "next_commit": "14:00:01", "phase": "recovered"}

    def archive_present(self, host: str) -> None:
        self._call("archive", host)

    def back_up_present(self, host: str, _note: Callable[[str], None]) -> str:
        self._call("back up present", host)
        return "second"

    def carry_ids(self, primary: str, host: str, _id: str) -> None:
        self._call("carry ids", primary, host)

    def stop(self, host: str) -> None:
        self._call("stop", host)

    def forget(self, host: str) -> None:
        self._call("forget", host)

    def start(self, host: str) -> None:
        self._call("start", host)

    def wait_until_primary(self, host: str) -> None:
        self._call("leads", host)

    def clone(self, host: str, **_options: bool) -> None:
        self._call("clone", host)

    def abandon(self, host: str) -> None:
        self._call("abandon", host)

    def leave_timeline(self, host: str, _id: str, timeline: int) -> None:
        self._call("leave timeline", str(timeline), host)

    def wait_until_streaming(self, host: str, _note: Callable[[str], None]) -> None:
        self._call("streams", host)

    def check_from_outside(self) -> str:
        return "192.0.2.103"

    def back_up(self, host: str) -> None:
        self._call("back up", host)


@pytest.fixture
def databases() -> Databases:
    return Databases()


@pytest.fixture
def environment(tmp_path: Path) -> Inventory:
    return plain_inventory(release_store=str(tmp_path))


def ledger(tmp_path: Path) -> list[list[dict[str, Any]]]:
    """The entries of each operation, as etcd has them."""
    operations: list[list[dict[str, Any]]] = []
    file = tmp_path / "operations.jsonl"
    for line in file.read_text().splitlines() if file.exists() else []:
        entry = json.loads(line)
        if entry["event"] == "began":
            operations.append([])
        operations[-1].append(entry)
    return operations


@pytest.fixture
def restore(databases: Databases, environment: Inventory, tmp_path: Path) -> Callable[..., list[str]]:
    """Runs the command and returns the steps it took."""

    def run_command(to: str | None = None, *, dry_run: bool = False, **flags: bool) -> list[str]:
        databases.calls.clear()
        operation = Operation(environment, "db.restore", yes=True, dry_run=dry_run, kind="db.restore")
        run(operation, databases, RestoreRequest(to, **flags), ledger(tmp_path))
        return databases.calls

    return run_command


ALL_STEPS = [
    "archive db1", "back up present db1", "stop db2", "stop db3", "carry ids db1 db2", "stop db1",
    "restore db2", "forget db2", "start db2", "leads db2", "clone db3", "streams db3", "clone db1",
    "streams db1", "back up db2",
]  # fmt: skip


def test_standby_is_restored_and_the_old_primary_is_cloned_last(
    restore: Callable[..., list[str]], capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    assert restore("2 hours ago") == ALL_STEPS
    output = capsys.readouterr().out
    assert "first (full, 24 GB)" in output
    assert "(2 h" in output
    assert "the application returns errors" in output
    assert "db1 keeps the current data until it is cloned" in output
    assert not shared_history.operation(ledger(tmp_path)[-1], running=False).open


def test_a_dry_run_changes_nothing(restore: Callable[..., list[str]], tmp_path: Path) -> None:
    assert restore("2 hours ago", dry_run=True) == []
    assert ledger(tmp_path) == []


@pytest.mark.parametrize(
    ("to", "change", "message"),
    [
        ("6 hours ago", {}, "There is no backup from before"),
        ("2999-01-01 10:00", {}, "is in the future"),
        ("2 hours ago", {"paused": True}, "Patroni is paused"),
        ("2 hours ago", {"free_bytes": 0}, "db2 has too little disk space"),
        ("2 hours ago", {"problem": "unable to connect"}, "db2 cannot read the backups: unable"),
    ],
)
def test_refuses_before_anything_stops(
    restore: Callable[..., list[str]], databases: Databases, to: str, change: dict[str, Any], message: str
) -> None:
    databases.members = {name: replace(member, **change) for name, member in databases.members.items()}
    with pytest.raises(RefusedError, match=message):
        restore(to)
    assert set(databases.calls) <= {"archive db1"}


def test_failing_archive_stops_the_restore(
    restore: Callable[..., list[str]], databases: Databases, tmp_path: Path
) -> None:
    databases.failing["archive db1"] = HostError("db1", "the archive does not take the latest changes")
    with pytest.raises(HostError):
        restore("2 hours ago")
    assert databases.calls == []
    assert ledger(tmp_path) == []


@pytest.mark.parametrize(
    ("error", "raised"),
    [(HostError("db1", "the backup failed."), FailedError), (KeyboardInterrupt(), CancelledError)],
)
def test_failed_backup_stops_nothing_and_suggests_no_backup(restore, databases, tmp_path, error, raised):
    databases.failing["back up present db1"] = error
    with pytest.raises(raised) as stopped:
        restore("2 hours ago")
    assert databases.calls == ["archive db1"]
    assert ledger(tmp_path) == []
    *_, to, flag = shlex.split(stopped.value.hint)
    assert flag == "--no-backup"
    assert restore(to, no_backup=True) == [step for step in ALL_STEPS if step != "back up present db1"]


def test_an_overtaken_restore_does_not_suggest_to_skip_the_backup(restore, databases):
    databases.failing["back up present db1"] = OvertakenError("db1", "a newer operation has changed it.")
    with pytest.raises(OvertakenError):
        restore("2 hours ago")


@pytest.mark.parametrize("step", range(2, len(ALL_STEPS)))
def test_restore_resumes_after_an_interrupt_at_any_step(
    restore: Callable[..., list[str]], databases: Databases, tmp_path: Path, step: int
) -> None:
    databases.failing[ALL_STEPS[step]] = KeyboardInterrupt()
    with pytest.raises(CancelledError, match=r"Now ") as stopped:
        restore("2 hours ago")
    assert "bulkhead db.restore --resume" in stopped.value.hint
    assert shared_history.operation(ledger(tmp_path)[-1], running=False).open
    assert shared_history.again(ledger(tmp_path)[-1]) == "bulkhead db.restore --resume"
    done = list(databases.calls)
    with pytest.raises(RefusedError, match="was interrupted"):
        restore("1 hour ago")
    continued = restore(resume=True)
    # A step may be repeated, and none is left out.
    assert [call for call in ALL_STEPS if call not in (*done, *continued)] == []
    assert done.count("restore db2") + continued.count("restore db2") == 1
    with pytest.raises(RefusedError, match="No restore was interrupted"):
        restore(resume=True)


def test_rollback_works_while_the_old_primary_has_its_data(
    restore: Callable[..., list[str]], databases: Databases, tmp_path: Path
) -> None:
    databases.failing["leads db2"] = HostError("db2", "it does not lead")
    with pytest.raises(FailedError) as stopped:
        restore("2 hours ago")
    assert "bulkhead db.restore --back" in stopped.value.hint
    assert restore(back=True) == [
        "carry ids db2 db1", "stop db2", "stop db3", "stop db1", "abandon db2", "leave timeline 7 db1",
        "forget db1", "start db1", "leads db1", "clone db2", "streams db2", "clone db3", "streams db3",
    ]  # fmt: skip
    with pytest.raises(RefusedError, match="No restore was interrupted"):
        restore(back=True)


def test_rollback_is_refused_once_the_old_primary_is_cloned(
    restore: Callable[..., list[str]], databases: Databases
) -> None:
    databases.failing["streams db1"] = HostError("db1", "it does not stream (starting).")
    with pytest.raises(FailedError) as stopped:
        restore("2 hours ago")
    assert "--back" not in stopped.value.hint
    with pytest.raises(RefusedError, match="No host still has"):
        restore(back=True)


def test_nothing_is_archived_without_a_primary(
    restore: Callable[..., list[str]], databases: Databases, capsys: pytest.CaptureFixture[str]
) -> None:
    databases.members["db1"] = replace(databases.members["db1"], is_primary=False)
    assert not {"archive db1", "back up present db1"} & set(restore("2 hours ago"))
    assert "There is no primary" in capsys.readouterr().out


def test_a_standby_on_an_old_timeline_does_not_follow() -> None:
    listed = (
        ("db1", "leader", "running", 11),
        ("db2", "replica", "streaming", 7),
        ("db3", "replica", "streaming", 11),
    )
    members = {
        name: patroni.PatroniMember(name, role, state, line, 0, False) for name, role, state, line in listed
    }
    assert [name for name in members if follows(members, name)] == ["db3"]
