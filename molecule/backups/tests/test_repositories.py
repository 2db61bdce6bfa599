"""Restores work after the repository has changed: replaced, short of space, or with missing WAL."""

import json
import shlex
import subprocess

import pytest
from backups import (
    REPOSITORY,
    backups,
    bulkhead,
    connections,
    environment,
    finds,
    is_archived,
    leader,
    on_node,
    standby,
    superuser,
    wait_until_healthy,
    work,
)

from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.ledger import PREFIX
from bulkhead.config.places import FILES
from bulkhead.node.etcd_gateway import encode, end_of
from tests.scenario import only_long, wait_until

pytestmark = only_long
STORE = "/var/lib/pgbackrest"
# What precedes a daily backup, as if the backups were over a week old.
MAKE_ROOM = """
import sys
sys.path.insert(0, "/usr/local/lib/bulkhead/installed")
from bulkhead.node.postgres_backup import repository
(store,) = repository.configured("backups")
store.make_room(store.inspect()[0], [], min_kept_days=0)
"""


@pytest.fixture(autouse=True)
def healthy_cluster() -> None:
    wait_until_healthy()
    wait_until(backups, 120, "there is a backup")


def create(table: str) -> str:
    """Creates a table, and returns a time right after that."""
    superuser(leader(), f"DROP TABLE IF EXISTS {table}; CREATE TABLE {table} ()")
    return superuser(leader(), "SELECT clock_timestamp()")


def existing(*tables: str) -> list[str]:
    return [table for table in tables if superuser(leader(), f"SELECT to_regclass('{table}')")]


def switch_wal() -> str:
    """Returns the name of the finished segment, once it is archived."""
    at = superuser(leader(), "SELECT clock_timestamp() FROM pg_logical_emit_message(false, 'test', 'x')")
    segment = superuser(leader(), "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    wait_until(lambda: is_archived(leader(), at), 120, f"{segment} is archived", poll_seconds=1)
    return segment


def test_backup_with_an_empty_postgresql_conf_restores() -> None:
    """Patroni rewrites the file in place, so a backup can read it while it is empty."""
    on_node(leader(), f"truncate --size=0 {superuser(leader(), 'SHOW config_file')}")
    work("full")
    at = create("before_target")
    create("after_target")

    assert backups()[-1]["label"] in bulkhead("db.restore", "--to", at, "--no-backup")
    wait_until_healthy()
    assert existing("before_target", "after_target") == ["before_target"]
    assert superuser(leader(), "SHOW ssl") == "on"


def test_restore_from_a_replaced_repository_after_a_switchover() -> None:
    bulkhead("db.switchover")
    wait_until_healthy()
    on_node(REPOSITORY, f"rm -r {STORE}/*")
    work()
    assert finds("backup_history_lost")
    bulkhead("db.backup")
    assert not finds("backup_history_lost")
    first, second = create("first"), create("second")

    bulkhead("db.restore", "--to", first)
    assert existing("first", "second") == ["first"]
    # The ledger is lost with etcd, so only the repository can know the abandoned timeline.
    forget_ledger()
    bulkhead("db.restore", "--to", second, "--no-backup")
    assert existing("first", "second") == ["first", "second"]


def forget_ledger() -> None:
    everything = {"key": encode(PREFIX), "range_end": encode(end_of(PREFIX))}
    Etcd(environment(), connections).calls(("kv/deleterange", everything))


def test_target_after_a_wal_gap_is_refused_before_anything_stops() -> None:
    work("incr")
    primary = leader()
    switch_wal()
    segment = switch_wal()
    switch_wal()
    at = create("unreachable")
    on_node(primary, f"rm /var/lib/postgresql/17/backups/pg_wal/archive_status/{segment}.done")
    on_node(primary, f"mv /var/lib/postgresql/17/backups/pg_wal/{segment} /tmp")
    on_node(REPOSITORY, f"find {STORE} -name '{segment}-*' -delete")
    result = subprocess.run(
        ["bulkhead", "db.restore", "--to", at, "--yes"], capture_output=True, text=True, check=False
    )
    assert (result.returncode, leader()) == (3, primary), result.stdout + result.stderr
    work()
    assert backups()[-1]["type"] == "full"


def test_a_standby_catches_up_from_the_archive() -> None:
    primary, host = leader(), standby()
    data = "/var/lib/postgresql/17/backups"
    identity = f"stat -c %i {data}/PG_VERSION"
    before = on_node(host, identity)
    on_node(host, "systemctl stop patroni")
    removed = [switch_wal() for _ in range(3)]
    create("meanwhile")
    switch_wal()
    superuser(primary, "CHECKPOINT")
    on_node(primary, f"cd {data}/pg_wal && rm {' '.join(removed)}")
    on_node(host, "systemctl start patroni")
    wait_until_healthy()
    assert superuser(host, "SELECT count(*) FROM meanwhile") == "0"
    assert on_node(host, identity) == before, "the standby was re-cloned"


def test_repository_that_is_short_of_space_gives_up_its_oldest_backup() -> None:
    def fulls() -> list[str]:
        return [backup["label"] for backup in backups() if backup["type"] == "full"]

    def make_room(is_short: bool) -> None:
        space = json.dumps({"free": 10**12, "reserve": 0, "is_short": is_short})
        on_node(REPOSITORY, f"echo '{space}' >/run/bulkhead-disk/config")
        on_node(leader(), f"cd / && runuser -u postgres -- python3 -I -c {shlex.quote(MAKE_ROOM)}")

    work("full")
    work("full")
    before = fulls()
    on_node(
        REPOSITORY, "mkdir -p /run/bulkhead-disk; systemctl stop bulkhead-disk; systemctl restart pgbackrest"
    )
    try:
        wait_until(backups, 60, "the repository responds")
        make_room(False)
        assert fulls() == before
        make_room(True)
        assert fulls() == before[1:]
    finally:
        on_node(REPOSITORY, "rm /run/bulkhead-disk/config; systemctl start bulkhead-disk || true")


def test_converge_keeps_the_backup_key() -> None:
    command = ["ansible-playbook", "playbooks/databases.yml", "-e", f"postgres_backup_key={'x' * 20}"]
    result = subprocess.run(command, cwd=FILES, capture_output=True, text=True, check=False)
    assert (result.returncode != 0, "postgres_backup_key differs" in result.stdout) == (True, True)
    work("incr")
    assert not finds("backup_failed")
