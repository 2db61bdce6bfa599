"""A primary that has diverged, and members that cannot catch up."""

import shlex
import subprocess
from collections.abc import Iterator

import pytest
from cluster import (
    MEMBERS,
    ask,
    findings,
    found,
    leader,
    on_node,
    podman,
    superuser,
    wait_until_healthy,
)

from bulkhead.config.places import project
from tests import bulk_load
from tests.scenario import only_long, stays, wait_until

BACK_SECONDS = 240
STATUS_SECONDS = 240
ROUNDS_SECONDS = 12  # two rounds of Patroni
SYNCHRONOUS = "SHOW synchronous_standby_names"


@pytest.fixture(autouse=True)
def healthy_cluster() -> Iterator[None]:
    wait_until_healthy()
    yield
    for member in MEMBERS:
        podman("start", member)  # a failed test leaves a member stopped
    wait_until_healthy()


def current_leader() -> str:
    primary = leader()
    assert primary
    return primary


def remove_old_wal(now: str) -> None:
    """Removes the WAL that other members need to catch up, as the primary does after a busy day."""
    superuser(now, "ALTER SYSTEM SET wal_keep_size = 0")
    superuser(now, "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'")
    superuser(now, "SELECT pg_reload_conf()")
    for _ in range(4):
        superuser(now, "SELECT pg_logical_emit_message(false, 'next', ''), pg_switch_wal()")
    superuser(now, "CHECKPOINT")
    superuser(now, "ALTER SYSTEM RESET ALL")
    superuser(now, "SELECT pg_reload_conf()")


def commit_unreplicated_row() -> str:
    """Commits a row that no standby has, and returns the primary."""
    primary = current_leader()
    for member in MEMBERS:
        if member != primary:
            on_node(member, "systemctl stop patroni")
    wait_until(
        lambda: not superuser(primary, "SHOW synchronous_standby_names"),
        STATUS_SECONDS,
        f"{primary} has no synchronous standby",
    )
    superuser(primary, "CREATE TABLE IF NOT EXISTS alone (at timestamptz); INSERT INTO alone VALUES (now())")
    return primary


def lose(member: str) -> None:
    podman("kill", member)
    for other in MEMBERS:
        if other != member:
            on_node(other, "systemctl start patroni")


def run_hint(code: str, value: str) -> None:
    command = found(code, value)
    assert command
    subprocess.run(shlex.split(command), check=True, timeout=BACK_SECONDS, cwd=project())


@only_long
def test_no_automatic_failover_to_unsynchronized_standbys() -> None:
    old = commit_unreplicated_row()
    lose(old)

    def both_shown() -> bool:
        codes = {finding.code for finding in findings().values() if old in finding.what}
        return {"postgres_no_primary_unsynced", "postgres_failover_possible"} <= codes

    wait_until(both_shown, STATUS_SECONDS, "status reports both findings")
    stays(lambda: leader() is None, ROUNDS_SECONDS, "there is no primary")
    podman("start", old)
    wait_until_healthy()
    assert [superuser(member, "SELECT count(*) > 0 FROM alone") for member in MEMBERS] == ["t"] * 3


@only_long
def test_former_primary_and_a_standby_are_cloned_one_at_a_time() -> None:
    old = current_leader()
    new, standby = (member for member in MEMBERS if member != old)
    on_node(standby, "systemctl stop patroni")
    wait_until(
        lambda: standby not in superuser(old, "SHOW synchronous_standby_names"),
        STATUS_SECONDS,
        "the stopped standby leaves the quorum",
    )
    podman("kill", old)
    wait_until(lambda: ask("patroni", new).get("role") == "primary", STATUS_SECONDS, f"{new} is the primary")
    remove_old_wal(new)
    bulk_load.slow_link(on_node, new, [MEMBERS[old], MEMBERS[standby]], megabits=40)
    podman("start", old)
    on_node(standby, "systemctl start patroni")

    cloned: set[str] = set()
    shown: set[str] = set()

    def has_rejoined() -> bool:
        members = ask("cluster", new).get("members", [])
        cloning = {member["name"] for member in members if member["state"] == "creating replica"}
        assert len(cloning) < 2, "one at a time"
        cloned.update(cloning)
        clones = [finding.what for finding in findings().values() if finding.code == "replication_cloning"]
        shown.update(message for message in clones if ": " in message)  # with its progress
        return [member["state"] for member in members].count("streaming") == 2

    wait_until(has_rejoined, BACK_SECONDS, "both stream")
    print("", *sorted(shown), sep="\n")
    assert cloned == {old, standby}
    assert shown


@only_long
def test_diverged_former_primary_is_not_recloned_automatically() -> None:
    old = commit_unreplicated_row()
    remove_old_wal(old)
    lose(old)
    wait_until(
        lambda: found("postgres_failover_possible", old), STATUS_SECONDS, "status offers a manual failover"
    )
    run_hint("postgres_failover_possible", old)
    wait_until(lambda: leader() not in (None, old), STATUS_SECONDS, "another member is the primary")

    podman("start", old)
    wait_until(lambda: found("replication_diverged", old), BACK_SECONDS, f"status reports {old} as diverged")
    on_node(old, "systemctl restart patroni")
    wait_until(
        lambda: "is not a child" in on_node(old, "cat /run/postgres-watch/state.json"),
        BACK_SECONDS,
        "PostgreSQL refuses to start with the new timeline's history",
    )
    stays(
        lambda: ask("patroni", old).get("state") != "creating replica", ROUNDS_SECONDS, "it is not re-cloned"
    )
    run_hint("replication_diverged", old)
