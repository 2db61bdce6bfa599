"""`bulkhead db.copy`: its direction, its choices, and what it reports. molecule/staging runs it."""

from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import create_autospec

import pytest

from bulkhead.config import places
from bulkhead.config.command_line import WITHOUT_APP
from bulkhead.config.inventory import Host, Inventory, from_data
from bulkhead.errors import CancelledError, Error, FailedError, HostError, RefusedError, SettingsError
from bulkhead.operations.commands.restore import fill
from bulkhead.operations.commands.restore.fill_hosts import (
    CopyPlan,
    Database,
    SourceEnvironment,
    TargetEnvironment,
    choose_host,
)
from bulkhead.operations.skeleton.moment import moment_of
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore.plan import DatabaseHost
from bulkhead.operations.tiers.databases.restore.program import Order
from bulkhead.operations.tiers.databases.restore.source import Backup

EMPTY = Database(bytes=1, extensions={}, privileged=[], trusted=["citext"], replication=[], migrations=[])


def inventory(name: str, **variables: Any) -> Inventory:
    host = {"environment_name": name, "application": {"name": "shop"}, "virtual_addresses": [], **variables}
    data = {
        "_meta": {"hostvars": {"db1": host}},
        "all": {"children": ["databases"]},
        "databases": {"hosts": ["db1"]},
    }
    return from_data(data, sources=name)


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("production", "staging"):
        (tmp_path / "inventories" / name).mkdir(parents=True)
    monkeypatch.setenv("BULKHEAD_PROJECT", str(tmp_path))
    return tmp_path


@pytest.mark.parametrize(
    ("target", "allowed", "source", "message"),
    [
        ("production", None, "staging", "does not allow"),
        # A setting in inventories/shared reaches production too.
        ("production", ["production"], "staging", "does not allow"),
        ("production", ["production"], "production", "both the source and the target"),
        ("staging", "production", "production", "must be a list"),
        ("staging", ["production"], "prod", "no environment 'prod'"),
    ],
)
def test_direction_is_refused(project: Path, target: str, allowed: Any, source: str, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        fill.load_source(inventory(target, database_copy_from=allowed), source)


@pytest.mark.real_programs
def test_source_inventory_is_not_selected(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (project / "inventories/production/hosts.yml").write_text(
        "databases: {hosts: {db9: {ansible_host: 192.0.2.9, environment_name: live, virtual_addresses: []}}}"
    )
    monkeypatch.setenv("ANSIBLE_INVENTORY", "of-staging")
    source = fill.load_source(inventory("staging", database_copy_from=["production"]), "production")
    assert [host.name for host in source.hosts("databases")] == ["db9"]
    assert places.ansible_environment()["ANSIBLE_INVENTORY"] == "of-staging"
    with pytest.raises(SettingsError, match="both have"):
        fill.load_source(inventory("live", database_copy_from=["production"]), "production")


def members(**free_bytes: int) -> dict[str, DatabaseHost]:
    """db1 is the primary."""
    return {
        host: DatabaseHost(
            host, host == "db1", host != "db1", timeline=1, now=0, data_bytes=0, free_bytes=free
        )
        for host, free in free_bytes.items()
    }


def test_copy_goes_to_the_free_standby_with_the_most_space() -> None:
    three = members(db1=9, db2=1, db3=2)
    assert choose_host(three, []).host == "db3"
    assert choose_host(three, ["db3"]).host == "db2"
    assert choose_host(members(db1=9), []).host == "db1"
    with pytest.raises(RefusedError):
        choose_host(three, ["db2", "db3"])


def test_superuser_creates_only_the_targets_extensions() -> None:
    old = replace(
        EMPTY, extensions={"vector": "public", "postgis": "public"}, privileged=["vector", "postgis"]
    )
    new = replace(EMPTY, extensions={"citext": "public", "postgis": "gis"}, privileged=["citext", "postgis"])
    assert fill.privileged_extensions(new, old) == {"postgis": "gis", "vector": "public"}


def test_logical_replication_in_the_target_is_refused() -> None:
    with pytest.raises(RefusedError, match="bulkhead_import"):
        fill.require_no_replication(replace(EMPTY, replication=["bulkhead_import"]), "staging")


class Run:
    """A confirmed run with fake environments."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(fill, "relay", lambda *_: 1)
        self.source = create_autospec(SourceEnvironment, instance=True)
        self.source.name = self.source.place = "production"
        self.source.wait_for_copy.return_value = EMPTY
        self.source.remove_command.return_value = "REMOVE"
        self.target = create_autospec(TargetEnvironment, instance=True)
        self.target.command_line = WITHOUT_APP
        self.target.name = self.target.place = "staging"
        self.target.primary = Host("db1", "", "", {})
        self.target.workers = [Host("worker1", "", "", {})]

    def fails(self, old: Database = EMPTY, **options: bool) -> Error:
        plan = CopyPlan("db2", moment_of(0), Backup("", "", 0, 0, 0), Order("", "", "", ""), {})
        operation = Operation(inventory("staging"), "db.copy")
        with pytest.raises(Error) as caught:
            fill.Fill(operation, self.source, self.target, plan, lambda _event, **_: None, **options).run(old)
        return caught.value


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Run:
    return Run(monkeypatch)


@pytest.mark.parametrize("step", ["start", "wait_for_copy", "export", "prepare", "adopt", "drain"])
@pytest.mark.parametrize(
    ("cause", "kind"), [(KeyboardInterrupt(), CancelledError), (HostError("db1", "down"), FailedError)]
)
def test_failure_before_the_swap_cleans_both_sides(
    run: Run, step: str, cause: BaseException, kind: type[Error]
) -> None:
    getattr(run.source if hasattr(run.source, step) else run.target, step).side_effect = cause
    error = run.fails()
    assert type(error) is kind
    run.target.swap.assert_not_called()
    run.source.remove.assert_called_once()
    run.target.clean.assert_called_once()
    assert ("bulkhead undrain worker1" in error.hint) == (step == "drain")


@pytest.mark.parametrize(
    ("is_restore", "migrations", "expected"), [(False, [], "C"), (True, ["shop.0001"], "C"), (True, [], "sv")]
)
def test_collation_of_the_replaced_database_is_kept(
    run: Run, is_restore: bool, migrations: list[str], expected: str
) -> None:
    run.source.wait_for_copy.return_value = replace(EMPTY, collation="sv")
    run.target.swapped_at = None
    run.target.adopt.side_effect = HostError("db1", "down")
    run.fails(replace(EMPTY, collation="C", migrations=migrations), undoable=is_restore)
    run.target.prepare.assert_called_once_with({}, expected)


def test_copy_that_cannot_be_deleted_is_reported_after_the_swap(run: Run) -> None:
    run.source.remove.side_effect = HostError("db2", "down")
    error = run.fails()
    run.target.swap.assert_called_once()
    assert error.exit_code == 4
    assert "REMOVE" in error.hint


def test_cache_is_emptied_after_the_swap_even_if_the_login_fails(run: Run) -> None:
    run.target.log_in.side_effect = FailedError("no login")
    run.fails()
    calls = [call[0] for call in run.target.mock_calls]
    assert calls.index("swap") < calls.index("clear_cache")


def test_replaced_database_stays_if_its_undo_point_is_not_archived(run: Run) -> None:
    run.target.swapped_at = 1
    run.target.archive.side_effect = HostError("db1", "the archive is down")
    assert run.fails(undoable=True).exit_code == 4
    run.target.clean.assert_not_called()
