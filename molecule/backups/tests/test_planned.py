"""Planned work on the databases, while a client writes through the load balancers."""

import time

import pytest
import traffic
from backups import (
    MEMBERS,
    bulkhead,
    connections,
    converge,
    environment,
    leader,
    on_node,
    standby,
    superuser,
    wait_until_healthy,
)

from bulkhead.cluster.haproxy import RuntimeApi
from bulkhead.cluster.lock import Actions
from bulkhead.errors import FailedError
from bulkhead.operations.tiers.databases.members import Members
from bulkhead.operations.tiers.databases.switchover import Switchover, hand_over
from bulkhead.operations.tiers.load_balancers.hold import HOLD_SECONDS, hold
from tests.scenario import wait_until


def numbers():
    return superuser(leader(), "SELECT number FROM numbers", database="forge")


def test_a_switchover_refuses_no_write():
    wait_until_healthy()
    old, started = leader(), time.time()
    with traffic.writing("switchover") as rows:
        bulkhead("db.switchover")
    assert leader() != old
    assert rows.errors == ""
    print(f"longest gap {rows.longest_gap:.1f} s")
    assert rows.longest_gap < HOLD_SECONDS  # docs/tuning.md; bench/database measures the usual pause
    assert "Traceback" not in on_node(old, f"journalctl --unit patroni --since @{started:.0f}")
    assert rows.lacking(numbers()) == set()


def test_refused_switchover_repoints_no_standby():
    wait_until_healthy()
    primary, candidate = leader(), standby()
    [other] = set(MEMBERS) - {primary, candidate}
    receiver = "SELECT pid FROM pg_stat_wal_receiver"
    before = superuser(other, receiver)
    members = Members(environment(), connections, Actions(connections, None))
    members.switch = lambda *_: "no good candidates have been found"
    with pytest.raises(FailedError):
        hand_over(Switchover(primary, candidate, 0), members)
    assert superuser(other, receiver) == before
    assert "read -r" not in on_node(other, "ps -u postgres -o args")


def test_connection_hold_expires_without_its_controller():
    with traffic.writing("hold") as rows:
        for host in environment().hosts("load_balancers"):
            RuntimeApi(connections).commands(host, hold("connections", 6))
        before = len(numbers().split())
        wait_until(lambda: len(numbers().split()) > before + 1, 30, "the client writes again")
    assert rows.longest_gap > 4
    assert rows.errors == ""


def test_switchover_during_a_converge_refuses_no_write():
    wait_until_healthy()
    old = leader()
    with traffic.writing("memory") as rows:
        result = converge("--tags", "postgres", "--extra-vars", '{"node_memory_megabytes": 1024}')
    assert result.returncode == 0, result.stdout[-4000:]
    assert {superuser(member, "SHOW shared_buffers") for member in MEMBERS} == {"256MB"}
    assert leader() != old
    assert rows.errors == ""
    assert rows.lacking(numbers()) == set()
    back = converge("--tags", "postgres")
    assert back.returncode == 0, back.stdout[-4000:]
