"""Volume backups as operators see them: which host takes them, what a restore uses, and the findings."""

import time
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from cluster_fakes import HOSTS, facts, inventory
from finding_checks import finding

from bulkhead.cluster import volume_backups
from bulkhead.config.volume_backups import backed_up_on, hosts_of, logins, stores
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.operations.commands.volume_backups import recover, restore, work
from bulkhead.operations.commands.volume_backups.hosts import (
    Order,
    Snapshot,
    VolumeSnapshots,
    parse_snapshots,
)
from bulkhead.operations.commands.volume_backups.restore import RestoreRequest
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.report import HEALTHY
from tests.unit.status.test_status import see, shown

VOLUMES = [
    {"id": "volume1", "filer": "nfs1", "device": "/dev/vdb", "export": "/srv/exports/one", "state": "active"},
    {
        "id": "volume2",
        "filer": "nfs2",
        "device": "/dev/vdb",
        "export": "/srv/exports/two",
        "state": "retired",
    },
    {"id": "volume3", "state": "read_only"},
]
PLACES = stores([{"name": "builder1", "address": "192.0.2.61"}], 8433, {}, ["", ""], "example")
BUCKET = {"bucket": "example", "region": "eu-central-1"}


def test_a_filer_backs_up_its_own_disks_and_the_first_client_all_others() -> None:
    assert hosts_of(VOLUMES, ["worker1", "worker2"]) == {"volume1": "nfs1", "volume3": "worker1"}
    (own,) = backed_up_on(VOLUMES, "nfs1", ["worker1"], "key", PLACES)
    assert (own["path"], own["stores"][0]["location"]) == (
        "/srv/exports/one",
        "rest:https://192.0.2.61:8433/volume1/",
    )
    (other,) = backed_up_on(VOLUMES, "worker1", ["worker1"], "key", PLACES)
    assert other["path"] == "/srv/volumes/volume3"
    assert backed_up_on(VOLUMES, "nfs2", ["worker1"], "key", PLACES) == []


def test_only_uploads_are_backed_up_hourly() -> None:
    volumes = [*VOLUMES, {"id": "mirror", "state": "active", "key": {}}]
    for uploads, expected in (("", ["mirror"]), ("volume3", ["volume3", "mirror"])):
        entries = backed_up_on(volumes, "worker1", ["worker1"], "key", PLACES, uploads)
        assert [entry["id"] for entry in entries if entry.get("hourly")] == expected


def test_the_secrets_of_volumes_differ_and_are_not_the_key() -> None:
    secrets = [
        secret
        for host in ("nfs1", "worker1")
        for entry in backed_up_on(VOLUMES, host, ["worker1"], "key", PLACES)
        for secret in (entry["password"], entry["stores"][0]["environment"]["RESTIC_REST_PASSWORD"])
    ]
    assert len({*secrets, "key"}) == 5
    assert not any(secret in logins(VOLUMES, "key") for secret in secrets)


@pytest.mark.parametrize(
    ("bucket", "location", "options"),
    [
        (BUCKET, "s3:https://s3.eu-central-1.amazonaws.com:443/example/bulkhead/volumes/shop", 1),
        (
            {**BUCKET, "endpoint": "s3.example", "port": 9000, "path": "/"},
            "s3:https://s3.example:9000/example/volumes/shop",
            2,
        ),
    ],
)
def test_a_bucket(bucket: Mapping[str, Any], location: str, options: int) -> None:
    (store,) = stores([], 8433, bucket, ["access", "secret"], "shop")
    assert (store["location"], len(store["options"])) == (location, options)
    assert store["environment"]["AWS_ACCESS_KEY_ID"] == "access"
    (by_role,) = stores([], 8433, bucket, ["", ""], "shop")
    assert by_role["environment"] == {}


# --- status


def volume(drill: Mapping[str, Any] | None = None, **changes: Any) -> dict[str, Any]:
    """The state that the host's program writes."""
    now = time.time()
    store = {"tried": now, "last": now - 3600, "bytes": 4 * 10**9, "error": "", **changes}
    return {"stores": {"builder1": store}, "running": None, "proven": drill, "failed": None}


def status(states: Mapping[str, Any] | None) -> Any:
    known = None if states is None else volume_backups.parse(states)
    node = replace(facts().nodes["app1"], volume_backups=known)
    return see(facts(app1=node), inventory(volumes=[{"id": "volume3", "state": "active"}]))


def test_good_backups() -> None:
    drill = {"at": time.time() - 7200, "seconds": 60, "bytes": 1, "repositories": 9, "error": ""}
    report = status({"volume3": volume(drill)})
    assert report.exit_code == HEALTHY
    assert "volume3  60 min ago   builder1    4.0 GB  2 h ago" in shown(report, 120)
    assert report.data()["volume_backups"][0]["bytes"] == 4 * 10**9
    assert status({}).exit_code == HEALTHY, "the first backup starts automatically"


@pytest.mark.parametrize(
    ("states", "code", "value", "hint"),
    [
        (None, "volume_backup_missing", "volume3", "converge"),
        (
            {"volume3": {**volume(last=None, error="no repository"), "running": {"store": "builder1"}}},
            "volume_backup_missing",
            "builder1",
            "status",
        ),
        (
            {"volume3": volume(error="it is not mounted")},
            "volume_backup_failed",
            "it is not mounted",
            "--unit volume-backup@due",
        ),
        (
            {"volume3": volume(suspect="it has only 1 of the 200 files")},
            "volume_files_lost",
            "1 of the 200",
            "bulkhead volumes.backup volume3 --accept-deletions",
        ),
        (
            {"volume3": volume(suspect="it has only 1 of the 200 files", error="no route")},
            "volume_backup_failed",
            "no route",
            "--unit volume-backup@due",
        ),
        (
            {"volume3": volume(last=time.time() - 3 * 86400)},
            "volume_backup_overdue",
            "3 d",
            "bulkhead volumes.backup volume3",
        ),
    ],
)
def test_problems(states: Mapping[str, Any] | None, code: str, value: str, hint: str) -> None:
    assert hint in finding(status(states), code, "volume3", value).hint


# --- operations


class Hosts:
    """A host with a volume and two backups, whose services finish immediately."""

    def __init__(self, **changes: Any) -> None:
        self.hosts: Mapping[str, str] = {"volume3": "app1"}
        snapshots = (Snapshot("first", 1000.0, 10), Snapshot("second", 2000.0, 20))
        found = VolumeSnapshots("/srv/volumes/volume3", True, False, 10**9, {"builder1": snapshots}, {})
        self.found = replace(found, **changes)
        self.orders: list[Order] = []
        self.started: list[str] = []
        self.restored: dict[str, Any] = {
            "active": False, "phase": "done", "repositories": 1, "damaged_count": 0, "damaged": [],
            "directory": "/srv/volumes/volume3/.restored/x",
        }  # fmt: skip
        self.error = ""

    def inspect(self, volume: str) -> VolumeSnapshots:
        assert volume in self.hosts
        return self.found

    def begin(self, order: Order) -> None:
        self.orders.append(order)

    def start(self, volume: str, what: str) -> None:
        assert volume in self.hosts
        self.started.append(what)

    def state(self, volume: str) -> Mapping[str, Any]:
        assert volume in self.hosts
        known = {**volume_state(len(self.started)), "error": self.error}
        drill = {"at": len(self.started), "seconds": 1, "bytes": 1, "repositories": 2, "error": ""}
        return {
            "restore": self.restored,
            "volumes": {"volume3": {"stores": {"builder1": known}, "proven": drill}},
        }


def volume_state(tried: float) -> dict[str, Any]:
    return {"tried": tried, "last": tried, "bytes": 10}


@pytest.fixture
def operation(tmp_path: Any) -> tuple[Operation, list[str]]:
    output: list[str] = []
    environment = inventory(HOSTS, release_store=str(tmp_path))
    return Operation(environment, "volumes.restore volume3", yes=True, say=output.append), output


def at(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


@pytest.mark.parametrize(
    ("moment", "snapshots"),
    [(500, ("first",)), (1000, ("first",)), (1500, ("second", "first")), (2500, ("second",))],
)
def test_a_restore_takes_the_first_backup_after_the_time(
    operation: tuple[Operation, list[str]], moment: float, snapshots: tuple[str, ...]
) -> None:
    hosts = Hosts()
    order = restore.begin(operation[0], hosts, RestoreRequest("volume3", "./repositories/17/", at(moment)))
    assert hosts.orders == [order]
    assert order is not None
    assert (order.path, order.snapshots, order.in_place) == ("repositories/17", snapshots, False)
    assert ("newer files are missing" in "\n".join(operation[1])) == (moment > 2000)


def test_empty_volume_is_restored_in_place_even_after_an_interruption(
    operation: tuple[Operation, list[str]],
) -> None:
    first = restore.begin(operation[0], Hosts(empty=True), RestoreRequest("volume3"))
    assert first is not None
    assert first.in_place
    later = Hosts()
    later.restored = {"order": vars(first), "phase": "placing", "active": False}
    assert restore.begin(operation[0], later, RestoreRequest("volume3")) == first
    later.restored["phase"] = "done"
    again = restore.begin(operation[0], later, RestoreRequest("volume3"))
    assert again is not None
    assert not again.in_place


def test_restore_prints_the_next_commands(operation: tuple[Operation, list[str]], clock: Any) -> None:
    hosts = Hosts()
    order = restore.begin(operation[0], hosts, RestoreRequest("volume3", "media"))
    assert order is not None
    restore.follow(operation[0], hosts, order)
    assert any(line.endswith("sudo /usr/local/lib/bulkhead/volume-backup place") for line in operation[1])
    hosts.restored |= {"damaged_count": 1, "damaged": ["repositories/17: missing blob"]}
    with pytest.raises(FailedError, match="missing blob"):
        restore.follow(operation[0], hosts, order)
    hosts.restored |= {"phase": "failed", "error": "the backups have no media"}
    with pytest.raises(FailedError, match="the backups have no media"):
        restore.follow(operation[0], hosts, order)


@pytest.mark.parametrize(
    ("request_", "changes", "error"),
    [
        (RestoreRequest("volume9"), {}, SettingsError),
        (RestoreRequest("volume3", "../etc"), {}, SettingsError),
        (RestoreRequest("volume3", into="here"), {}, SettingsError),
        (RestoreRequest("volume3"), {"mounted": False}, RefusedError),
        (RestoreRequest("volume3"), {"free_bytes": 5}, RefusedError),
        (RestoreRequest("volume3"), {"snapshots": {}, "errors": {"builder1": "no answer"}}, RefusedError),
    ],
)
def test_refusals(
    operation: tuple[Operation, list[str]],
    request_: RestoreRequest,
    changes: Mapping[str, Any],
    error: type[Exception],
) -> None:
    hosts = Hosts(**changes)
    with pytest.raises(error):
        restore.begin(operation[0], hosts, request_)
    assert hosts.orders == []


def test_backup_and_drill_are_followed_until_they_finish(
    operation: tuple[Operation, list[str]], clock: Any
) -> None:
    hosts = Hosts()
    for run, message in ((work.run_backup, "builder1 has the backup"), (work.run_drill, "2 repositories")):
        follow = run(operation[0], hosts, ["volume3"])
        assert follow is not None
        follow(hosts)
        assert message in operation[1][-1]
    assert hosts.started == ["now-volume3", "drill"]
    hosts.error = "no room"
    follow = work.run_backup(operation[0], hosts, ["volume3"])
    assert follow is not None
    with pytest.raises(FailedError, match="no room"):
        follow(hosts)


def reported(**stores: list[tuple[str, float, int]]) -> VolumeSnapshots:
    """A rebuilt volume as its host reports it. A snapshot is (id, time, files)."""
    snapshots = {
        name: [
            {"id": id, "at": at, "paths": ["/v", "/v.references"], "files": files + 1, "size": files}
            for id, at, files in rows
        ]
        for name, rows in stores.items()
    }
    answers = {name: {"error": "", "snapshots": rows} for name, rows in snapshots.items()}
    return parse_snapshots(
        {"path": "/v", "mounted": True, "empty": False, "free_bytes": 10**9, "stores": answers}
    )


BURIED = reported(builder1=[("first", 1000, 300), ("good", 2000, 200), ("tiny", 3000, 1), ("small", 4000, 2)])


@pytest.mark.parametrize(
    "found", [BURIED, reported(builder2=[("tiny", 3000, 2)], builder1=[("good", 2000, 200)])]
)
def test_restore_without_a_time_skips_nearly_empty_snapshots(
    operation: tuple[Operation, list[str]], found: VolumeSnapshots
) -> None:
    order = restore.begin(operation[0], Hosts(**vars(found)), RestoreRequest("volume3"))
    assert order is not None
    assert (order.store, order.snapshots) == ("builder1", ("good",))
    plan = "\n".join(operation[1])
    assert "(200 files" in plan
    assert "(2 files" in plan


def test_restore_to_a_time_after_the_loss_names_the_last_good_snapshot(
    operation: tuple[Operation, list[str]],
) -> None:
    order = restore.begin(operation[0], Hosts(**vars(BURIED)), RestoreRequest("volume3", to=at(3500)))
    assert order is not None
    assert order.snapshots == ("small", "tiny")
    assert any("warning" in line and at(2000) in line for line in operation[1])


@pytest.mark.parametrize(
    ("seconds", "snapshots"),
    [(None, ["good"]), (3500, ["good"]), (2000, ["good"]), (1999, ["first"]), (999, [])],
)
def test_recovery_takes_the_last_good_snapshot_at_or_before_the_time(
    operation: tuple[Operation, list[str]], seconds: float | None, snapshots: list[str]
) -> None:
    hosts = Hosts(**vars(BURIED))
    recover.recover(operation[0], hosts, datetime.fromtimestamp(seconds, UTC) if seconds else None)
    assert [id for order in hosts.orders for id in order.snapshots] == snapshots
    assert all(order.in_place and order.only_if_lost for order in hosts.orders)


@pytest.mark.parametrize(
    "changes",
    [
        {"snapshots": {}, "errors": {"builder1": "no route"}},
        {"mounted": False},
        {"empty": True, "free_bytes": 5},
    ],
)
def test_recovery_refuses_a_volume_that_it_cannot_restore(
    operation: tuple[Operation, list[str]], changes: Mapping[str, Any]
) -> None:
    hosts = Hosts(**changes)
    with pytest.raises(RefusedError):
        recover.recover(operation[0], hosts, None)
    assert hosts.orders == []


def test_recovery_finishes_an_interrupted_restore_first(operation: tuple[Operation, list[str]]) -> None:
    interrupted = Order("r1", "volume3", "", "", "builder1", ("first",), in_place=True, only_if_lost=True)

    class Interrupted(Hosts):
        def begin(self, order: Order) -> None:
            super().begin(order)
            self.restored["phase"] = "done"

    hosts = Interrupted()
    hosts.restored |= {"order": vars(interrupted), "phase": "placing", "merging": True}
    recover.recover(operation[0], hosts, None)
    assert [order.snapshots for order in hosts.orders] == [("first",), ("second",)]
