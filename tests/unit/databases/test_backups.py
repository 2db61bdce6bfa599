"""Backups: their findings in `bulkhead status`, their settings, and `bulkhead db.backup`."""

import time
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import HOSTS, cluster_of, facts, inventory
from finding_checks import finding

from bulkhead.cluster import backups, patroni
from bulkhead.cluster.disks import BACKUPS, Disk
from bulkhead.config import backup_hosts
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.commands.databases import backup
from bulkhead.operations.commands.deploy.restore_warning import warnings_of
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.preflight.plays import Play
from bulkhead.status.host_facts import Facts, HostFacts
from bulkhead.status.report import HEALTHY
from tests.unit.config.test_preflight import World
from tests.unit.status.test_status import see, shown

HOUR, DAY = 3600, 86400


def state(**changes: Any) -> dict[str, Any]:
    """The state that the primary's program writes."""
    now = int(time.time())
    last = {
        "label": "20261222-020000F", "kind": "full", "began": now - 6 * HOUR, "ended": now - 5 * HOUR,
        "first_wal": "", "last_wal": "", "repository_bytes": 4 * 10**9, "lost_since": None,
    }  # fmt: skip
    repository = {"archived": now - 60, "backups": [last], "lost_since": None, "running": None, "error": ""}
    return {"at": now, "leads": True, "waiting": 0, "repositories": {"builder1": {**repository, **changes}}}


def cluster(drill: Any = None, **changes: Any) -> Facts:
    node = backups.parse({"state": state(**changes), "drill": drill})
    return facts(db1=replace(facts().nodes["db1"], backups=node))


def drilled(days_ago: float, error: str = "") -> dict[str, Any]:
    return {
        "at": time.time() - days_ago * DAY, "seconds": 60, "bytes": 1, "target": "2026-12-21 14:00:00+00",
        "error": error,
    }  # fmt: skip


def test_good_backups() -> None:
    report = see(cluster({"proven": drilled(3), "failed": None}))
    assert report.exit_code == HEALTHY
    assert "builder1  5 h ago (full)" in shown(report, 120)
    (row,) = report.data()["backups"]
    assert (row["repository"], row["kind"], row["repository_bytes"]) == ("builder1", "full", 4 * 10**9)


@pytest.mark.parametrize(
    ("changes", "code", "value", "hint"),
    [
        ({"error": "[049]: timeout"}, "backup_failed", "[049]: timeout", "--unit postgres-backup@due"),
        ({"archived": time.time() - HOUR}, "wal_archive_lag", "db1", "--unit patroni"),
        (
            {"lost_since": 1_000_000_000},
            "wal_archive_gap",
            "2001-09-09 01:46:40 UTC",
            "db.backup --full",
        ),
    ],
)
def test_problems(changes: dict[str, Any], code: str, value: str, hint: str) -> None:
    assert hint in finding(see(cluster(**changes)), code, "builder1", value).hint


def test_dropped_wal_is_a_finding_and_the_queue_is_counted() -> None:
    wal = {"queued_bytes": 10**9, "dropped_bytes": 3 * 10**9, "dropped_at": 1_000_000_000}
    node = backups.parse({"state": state(), "drill": None, "wal": wal})
    disk = Disk("/", ("the database",), 90.0, 2 * 10**9, 0.0, None)
    report = see(facts(db1=replace(facts().nodes["db1"], backups=node, disks=(disk,))))
    assert "postgres-watch" in finding(report, "wal_dropped", "db1", "3.0 GB", "2001-09-09").hint
    finding(report, "disk_space_low", "db1", "1.0 GB")
    assert report.data()["backups"][0]["queued_bytes"] == 10**9
    assert "1.0 GB of WAL are queued" in shown(report, 120)


def test_closed_wal_gap_is_shown_but_healthy() -> None:
    (last,) = state()["repositories"]["builder1"]["backups"]
    earlier = {**last, "ended": last["ended"] - DAY}
    report = see(cluster(backups=[earlier, {**last, "lost_since": last["ended"] - 2 * HOUR}]))
    assert report.exit_code == HEALTHY
    assert "from 7 h ago to 5 h ago" in shown(report, 120)


@pytest.mark.parametrize(("timer_ran_ago", "codes"), [(60, []), (HOUR, ["wal_archive_lag"])])
def test_former_primary_is_promoted_again(timer_ran_ago: int, codes: list[str]) -> None:
    as_standby = {**state(archived=time.time() - DAY), "leads": False, "at": time.time() - timer_ran_ago}
    node = backups.parse({"state": as_standby, "drill": None})
    report = see(facts(db1=replace(facts().nodes["db1"], backups=node)))
    assert [problem.code for problem in report.findings] == codes


def test_old_backups_and_drills() -> None:
    old = {**state()["repositories"]["builder1"]["backups"][0], "ended": int(time.time()) - 3 * DAY}
    report = see(cluster({"proven": drilled(20), "failed": drilled(1, "no marker")}, backups=[old]))
    assert finding(report, "backup_overdue", "builder1", "3 d").hint == "bulkhead db.backup"
    failed = finding(report, "restore_drill_failed", "db1", "no marker")
    assert "--unit bulkhead-restore-drill" in failed.hint
    assert finding(report, "restore_drill_overdue", "example", "20 d").hint == "bulkhead db.drill"


def test_repository_without_space_for_the_next_backup() -> None:
    disk = Disk("/", (BACKUPS,), 80.0, 10**9, 0.0, None)
    report = see(facts(**{**cluster().nodes, "builder1": replace(facts().nodes["builder1"], disks=(disk,))}))
    problem = finding(report, "backup_repository_full", "builder1", "1.0 GB", "4.0 GB")
    assert problem.hint.endswith("df -h /")


def test_disabled_backups_are_a_finding() -> None:
    without_key = see(facts(), inventory(postgres_backup_key=""))
    problem = finding(without_key, "backup_key_missing", "example", "postgres_backup_key")
    assert problem.hint == "bulkhead secrets && bulkhead converge databases"


@pytest.mark.parametrize("hosts", [HOSTS, {**HOSTS, "builders": ["db3"]}])
def test_cluster_needs_a_bucket_or_the_opt_out(hosts: dict[str, list[str]]) -> None:
    def report(**variables: Any) -> Any:
        return see(facts(hosts), inventory(hosts, **{"opt_out": ["notifications"], **variables}))

    assert "backup_s3" in finding(report(), "backup_bucket_missing", "example").hint
    assert report().exit_code != HEALTHY
    for answer in (
        {"backup_s3": {"bucket": "example"}},
        {"opt_out": ["backup_bucket", "notifications"]},
        {"lab_name": "lab", "lab_state": "/lab"},
    ):
        assert (report(**answer).exit_code, report(**answer).notices) == (HEALTHY, ())


@pytest.mark.parametrize(
    ("groups", "expected"),
    [
        ({"backups": ["a", "b"], "builders": ["c"], "databases": ["d"]}, ["a", "b"]),
        ({"builders": ["d", "b", "c"], "databases": ["d"]}, ["b"]),
        ({"builders": ["c"], "databases": ["a", "b", "c"]}, ["a", "b"]),
        ({"builders": ["a"], "databases": ["a"]}, ["a"]),
        ({"databases": ["a", "b", "c"]}, []),
    ],
)
def test_repository_hosts(groups: dict[str, list[str]], expected: list[str]) -> None:
    assert backup_hosts.choose(lambda group: groups.get(group, [])) == expected


# --- db.backup


class Members:
    """A primary that takes a backup, and reports it at the second poll."""

    def __init__(self, *states: dict[str, Any]) -> None:
        self.states = list(states)
        self.commands: list[tuple[str, str]] = []

    def inspect(self) -> Mapping[str, HostFacts]:
        current = self.states.pop(0) if len(self.states) > 1 else self.states[0]
        primary = patroni.PatroniState("primary", "running", cluster_of(HOSTS["databases"], "db1"))
        parsed = backups.parse({"state": current, "drill": None})
        return {"db1": replace(facts().nodes["db1"], patroni=primary, backups=parsed)}

    def work(self, host: str, command: str, seconds: float) -> str:
        assert seconds > 0
        self.commands.append((host, command))
        return ""

    def reboot(self, host: str) -> None:
        raise AssertionError(host)

    def command(self, host: str, command: str) -> str:
        return f"ssh {host} {command}"


@pytest.fixture
def environment(tmp_path: Any) -> Inventory:
    return inventory(release_store=str(tmp_path))


def back_up(environment: Inventory, members: Members, kind: str = "incr") -> list[str]:
    output: list[str] = []
    operation = Operation(environment, "db.backup", yes=True, say=output.append)
    before = backup.begin(operation, members, kind)
    assert before is not None
    backup.follow(operation, members, before)
    return output


def test_backup_starts_on_the_primary_and_is_followed(environment: Inventory, clock: Any) -> None:
    newer = {**state()["repositories"]["builder1"]["backups"][0], "label": "20261222-030000I"}
    running = state(running={"kind": "incr", "since": 0})
    members = Members(state(), state(), running, state(backups=[newer]))
    assert "builder1 has backup 20261222-030000I" in back_up(environment, members)[-1]
    assert members.commands == [("db1", "systemctl start --no-block postgres-backup@incr.service")]


class LateMembers(Members):
    """The primary's Patroni does not respond to the polls after the first, until the given one."""

    def __init__(self, *states: dict[str, Any], responds_at: float) -> None:
        super().__init__(*states)
        self.polls, self.responds_at = 0, responds_at

    def inspect(self) -> Mapping[str, HostFacts]:
        self.polls += 1
        return {} if 1 < self.polls < self.responds_at else super().inspect()


def test_backup_is_followed_through_late_responses_of_the_primary(environment: Inventory, clock: Any) -> None:
    newer = {**state()["repositories"]["builder1"]["backups"][0], "label": "20261222-030000I"}
    members = LateMembers(state(), state(backups=[newer]), responds_at=4)
    assert "20261222-030000I" in back_up(environment, members)[-1]


def test_backup_without_a_primary_fails_instead_of_being_refused(environment: Inventory, clock: Any) -> None:
    with pytest.raises(FailedError):
        back_up(environment, LateMembers(state(), responds_at=float("inf")))


def test_backup_fails_when_another_member_takes_over(environment: Inventory, clock: Any) -> None:
    class FailingOver(LateMembers):
        def inspect(self) -> Mapping[str, HostFacts]:
            node = super().inspect()["db1"]
            if self.polls <= 2:
                return {"db1": node}
            primary = patroni.PatroniState("primary", "running", cluster_of(HOSTS["databases"], "db2"))
            return {"db2": replace(node, host="db2", patroni=primary)}

    with pytest.raises(FailedError, match="db2"):
        back_up(environment, FailingOver(state(), responds_at=0))


def test_a_backup_that_fails(environment: Inventory, clock: Any) -> None:
    with pytest.raises(FailedError, match="disk is full"):
        back_up(environment, Members(state(), state(error="the disk is full")), "full")


def test_running_or_disabled_backups_are_refused(environment: Inventory) -> None:
    with pytest.raises(RefusedError, match="is already running"):
        back_up(environment, Members(state(running={"kind": "full", "since": 0})))
    with pytest.raises(RefusedError, match="Backups are disabled"):
        back_up(environment, Members({}))


# --- preflight


def world(**variables: Any) -> World:
    configured = World()
    configured.common |= variables
    configured.plays.append(Play("playbooks/databases.yml", "databases", ("pgbackrest",)))
    configured.specs["pgbackrest"] = {"pgbackrest_hour": {"type": "int", "default": 2}}
    return configured


BUCKET = {"bucket": "example-backups", "region": "eu-central-1"}


@pytest.mark.parametrize(
    ("variables", "line"),
    [
        ({"backup_s3": BUCKET}, None),
        (
            {"backup_s3": {**BUCKET, "endpoint": "https://s3.example"}},
            "backup_s3.endpoint: must be a host name",
        ),
        ({"backup_s3": {"bucket": "example-backups"}}, "backup_s3.region"),
        (
            {"backup_s3": {**BUCKET, "key": "access"}, "access": "x"},
            "backup_s3: must have both key and secret",
        ),
        (
            {"backup_s3": {**BUCKET, "key": "a", "secret": "b"}, "a": "x"},
            "the secret b does not exist",
        ),
        ({"pgbackrest_hour": 24}, "pgbackrest_hour: must be from 0 to 23, not 24"),
        ({"postgres_backup_key": "short"}, "postgres_backup_key: must have at least 20 characters"),
        ({"postgres_backup_key": None}, None),
    ],
)
def test_descriptions(variables: dict[str, Any], line: str | None) -> None:
    lines = world(**variables).lines()
    assert len(lines) == (line is not None), lines
    assert line is None or line in lines[0]


def test_a_repository_beside_the_database_is_refused() -> None:
    configured = world()
    configured.groups["backups"] = [configured.groups["databases"][0]]
    assert "would lose the backups together with the database" in "\n".join(configured.lines())
    configured.groups["backups"] = configured.groups["databases"][:2]
    assert configured.lines() == []


@pytest.mark.parametrize(
    ("drill", "warning"),
    [
        (drilled(3), ""),
        (drilled(20), "the last restore drill passed 20 d ago"),
        (None, "no restore drill has passed"),
    ],
)
def test_deploy_with_migrations_warns_of_an_old_restore_drill(drill: Any, warning: str) -> None:
    old = {**state()["repositories"]["builder1"]["backups"][0], "ended": int(time.time()) - 30 * DAY}
    lines = warnings_of(cluster({"proven": drill, "failed": None}, backups=[old]).nodes.values())
    assert warning in "".join(lines)
    assert bool(lines) == bool(warning)


def test_a_deploy_to_a_new_cluster_warns_of_nothing() -> None:
    assert not warnings_of(cluster().nodes.values())
