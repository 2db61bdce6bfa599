"""The primary dies, or freezes and returns, while a client writes. No acknowledged row is lost."""

import time
from collections.abc import Iterator

import pytest
import testinfra
from cluster import (
    APPLICATION,
    MEMBERS,
    Numbers,
    ask,
    is_read,
    leader,
    numbering,
    podman,
    superuser,
    wait_until_healthy,
)

from tests.scenario import only_long, stays, wait_until

LIMIT_SECONDS = 35
LEASE_SECONDS = 20


@pytest.fixture(autouse=True)
def healthy_cluster() -> Iterator[None]:
    wait_until_healthy()
    yield
    wait_until_healthy()


def report(what: str, numbers: Numbers) -> None:
    print(f"\n{what}: {len(numbers.acknowledged)} rows acknowledged, longest gap {numbers.longest_gap:.1f} s")


def assert_all_there(numbers: Numbers) -> None:
    for member in MEMBERS:
        wait_until(lambda at=member: numbers.all_on(at), 60, f"every acknowledged row on {member}")


def has_failed_over(than: str) -> bool:
    return leader() not in (None, than)


@only_long
def test_killed_primary_fails_over_and_rejoins_by_pg_rewind() -> None:
    old = leader()
    assert old
    superuser(old, "CREATE TABLE IF NOT EXISTS parted (at timestamptz)")
    timeline = ask("cluster")["members"][0]["timeline"]
    with numbering("kill") as numbers:
        time.sleep(2)  # rows before the fault
        # A row that only the old primary has, so that its timeline diverges from the new primary's.
        node = testinfra.get_host(f"ansible://{old}")
        node.check_output("pkill -STOP -f 'postgres: .*[w]alsender'")
        superuser(old, "SET synchronous_commit = local; INSERT INTO parted VALUES (now())")
        podman("kill", old)
        wait_until(lambda: has_failed_over(old), 60, "another member is the primary")
        time.sleep(2)  # rows after it
    report("killed leader", numbers)
    podman("start", old)
    took = wait_until_healthy()
    assert numbers.longest_gap < LIMIT_SECONDS
    assert_all_there(numbers)
    assert [member["timeline"] > timeline for member in ask("cluster")["members"]] == [True] * 3
    # It rejoined by pg_rewind, and its unreplicated row is gone.
    assert superuser(old, "SELECT count(*) FROM parted") == "0"
    journal = testinfra.get_host(f"ansible://{old}").check_output(
        "journalctl --boot --unit patroni --output cat"
    )
    assert "running pg_rewind" in journal
    print(f"the old leader was a standby again after {took:.1f} s")


def test_frozen_primary_fails_over_and_rejoins() -> None:
    old = leader()
    assert old
    with numbering("freeze") as numbers:
        time.sleep(2)
        podman("pause", old)
        try:
            wait_until(lambda: has_failed_over(old), 60, "another member is the primary")
            time.sleep(2)
        finally:
            podman("unpause", old)
        # Both act as the primary until the old one checks its state, and the client may try that one first.
        wait_until_healthy()
        time.sleep(2)
    report("frozen leader", numbers)
    assert leader() != old
    assert numbers.longest_gap < LIMIT_SECONDS
    assert_all_there(numbers)


@only_long
def test_commits_continue_while_a_standby_is_frozen() -> None:
    primary = leader()
    frozen = next(member for member in MEMBERS if member != primary)
    with numbering("standby", patience=30) as numbers:
        time.sleep(2)
        podman("pause", frozen)
        try:
            rows = "SELECT count(*) FROM numbers WHERE run = 'standby'"
            enough = int(superuser(primary, rows, APPLICATION)) + 10
            wait_until(lambda: int(superuser(primary, rows, APPLICATION)) >= enough, 60, "commits continue")
        finally:
            podman("unpause", frozen)
        wait_until_healthy()
    report("frozen standby", numbers)
    assert leader() == primary
    assert_all_there(numbers)


def test_standby_that_is_not_streaming_gets_no_reads() -> None:
    """It would return stale data from the time it was cut off."""
    primary = leader()
    assert primary
    cut = next(member for member in MEMBERS if member != primary)
    wait_until(lambda: is_read(cut), 15, f"{cut} is read")
    node = testinfra.get_host(f"ansible://{cut}")
    node.check_output(f"ip route add blackhole {MEMBERS[primary]}/32")
    try:
        wait_until(lambda: not is_read(cut), 30, f"{cut} is not read")
        assert ask("patroni", cut)["state"] == "running"
    finally:
        node.check_output(f"ip route del blackhole {MEMBERS[primary]}/32")
    wait_until(lambda: is_read(cut), 60, f"{cut} is read again")


@only_long
def test_primary_continues_without_etcd() -> None:
    primary = leader()
    assert primary
    nodes = [testinfra.get_host(f"ansible://{member}") for member in MEMBERS]
    with numbering("no-etcd", patience=30) as numbers:
        for node in nodes:
            node.check_output("systemctl stop etcd")
        try:
            stays(
                lambda: superuser(primary, "SELECT pg_is_in_recovery()") == "f",
                2 * LEASE_SECONDS,
                f"{primary} stays the primary without etcd",
            )
        finally:
            # All at once: one alone has no majority, and its start waits for that.
            for node in nodes:
                node.check_output("systemctl start --no-block etcd")
    wait_until_healthy()
    report("no etcd", numbers)
    assert leader() == primary
    assert numbers.longest_gap < LEASE_SECONDS
    assert_all_there(numbers)
