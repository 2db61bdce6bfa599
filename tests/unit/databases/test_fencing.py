"""When `bulkhead db.promote` refuses, and how the record of fenced hosts spreads and is cleared."""

import json
from dataclasses import replace

import pytest
from cluster_fakes import inventory

from bulkhead.cluster import patroni
from bulkhead.config.fence import Fence, FencedHost
from bulkhead.errors import RefusedError
from bulkhead.operations.commands.databases.promote import build_plan
from bulkhead.operations.tiers.databases.stored import Stored
from bulkhead.status.host_facts import Etcd, HostFacts
from plugins.filter.fencing import fencing_record

FULL, EMPTY = Stored(postgres=True, etcd=True), Stored(postgres=False, etcd=False)
OTHER_TIERS = dict.fromkeys(("lb1", "lb2", "app1", "app2"), EMPTY)
DB1, DB2 = FencedHost("db1", "192.0.2.41", "then"), FencedHost("db2", "192.0.2.42", "then")
DATA = "/var/lib/etcd/default/member"


def plan(disks, *, alone=False, **changes):
    nodes = {name: replace(HostFacts(name), **changes.get(name, {})) for name in ("db1", "db2", "db3")}
    return build_plan(inventory(), "db3", disks, nodes, alone=alone)


def test_lost_members_are_fenced_and_rebuilt_ones_are_not():
    assert plan({**OTHER_TIERS, "db3": FULL}).fenced == ("db1", "db2")
    assert plan({**OTHER_TIERS, "db3": FULL, "db1": EMPTY}).fenced == ("db2",)


def test_hosts_that_miss_the_fence_are_named():
    assert plan({"db3": FULL, "lb2": EMPTY, "app1": EMPTY, "app2": EMPTY, "builder1": EMPTY}).unprotected == (
        "lb1",
    )


PRIMARY = {"patroni": patroni.PatroniState("primary", "running", patroni.PostgresCluster((), False, None))}
QUORUM = {"etcd": Etcd(healthy=True, is_leader=False, reason="")}


@pytest.mark.parametrize(
    ("disks", "changes"),
    [
        ({}, {}),
        ({"db3": EMPTY}, {}),
        ({"db3": FULL, "db2": FULL}, {}),
        ({"db3": FULL}, {"db3": QUORUM}),  # only this controller cannot reach the others
        ({"db3": FULL}, {"db1": PRIMARY}),
    ],
)
def test_promotion_is_refused_unless_the_quorum_is_lost(disks, changes):
    with pytest.raises(RefusedError):
        plan({**OTHER_TIERS, **disks}, **changes)


def test_an_interrupted_promotion_continues():
    assert plan({**OTHER_TIERS, "db3": FULL}, alone=True, db3=QUORUM).host == "db3"


def record(states, given=None):
    lines = [[json.dumps(fence.data() if fence else {}), *data] for fence, *data in states.values()]
    return fencing_record(lines, states, given.data() if given else {})


def test_a_returned_host_stays_fenced():
    fence = Fence(1, (DB1, DB2))
    assert record({"192.0.2.43": [fence, DATA], DB1.address: [None, DATA]}) == fence.data()


def test_a_rebuilt_host_is_admitted_by_a_newer_record():
    states = {"192.0.2.43": [Fence(1, (DB1, DB2)), DATA], DB1.address: [None]}
    assert record(states) == Fence(2, (DB2,)).data()


def test_a_host_that_was_down_cannot_fence_a_member_again():
    states = {"192.0.2.11": [Fence(1, (DB1,))], DB1.address: [Fence(2), DATA]}
    assert record(states) == Fence(2).data()


def test_a_limited_run_gets_the_record_from_the_command():
    assert record({"192.0.2.11": [None]}, Fence(1, (DB1,))) == Fence(1, (DB1,)).data()
