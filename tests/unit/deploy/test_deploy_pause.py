"""Deploys and rollbacks whose migration needs a pause. The cluster checks that no unfit release runs."""

from dataclasses import replace
from functools import partial
from itertools import count

import pytest
from rollout_fakes import NEW, OLD

from bulkhead.node.schema.plan import PAUSE, UNFIT, SchemaPlan
from tests.unit.deploy.simulated_hosts import FIX, THREE, Cluster

RENAME = SchemaPlan(PAUSE, ["it renames a column"], ["shop.0002_more"])
LOSSY = SchemaPlan(PAUSE, reversals=["a data step"], losses=["the column b"])


@pytest.fixture
def new_cluster(tmp_path_factory, monkeypatch):
    def create(**layout):
        monkeypatch.undo()
        cluster = Cluster(tmp_path_factory.mktemp("store"), monkeypatch, **layout)
        cluster.database.migration = RENAME
        return cluster

    return create


@pytest.fixture
def cluster(new_cluster):
    return new_cluster()


def serves(cluster, release):
    is_open = not any(host.is_closed for name, host in cluster.hosts.items() if name not in cluster.dead)
    return cluster.runs_only(release) and cluster.database.fits(release) and is_open


def phases(cluster):
    """The calls without their hosts, each once in a row."""
    names = [call.partition(" ")[2] if call.startswith("host") else call for call in cluster.calls]
    return [name for name, last in zip(names, ["", *names], strict=False) if name != last]


def at_each_call(new_cluster, command, fault, *, after="", prepare=lambda _: None):
    for number in count():
        cluster = new_cluster()
        if after:
            cluster.succeeds(after)
        prepare(cluster)
        cluster.on[number] = partial(fault, cluster)
        cluster.bulkhead(command)
        if cluster.on:
            assert number > 20
            return
        yield cluster


def test_requests_wait_only_for_the_stop_the_migration_and_the_switch(cluster):
    cluster.succeeds("deploy")
    assert phases(cluster)[phases(cluster).index("pause") :][:11] == [
        "pause", "gate await", "requests held", "close", "gate open", "migrate", "reopen", "requests pass",
        "flip workers", "verdict host1 host2 host3 last", "verify",
    ]  # fmt: skip
    assert serves(cluster, NEW)
    assert [line.split()[0] for line in cluster.output if line.startswith("[")] == [
        f"[{number}/6]" for number in range(1, 7)
    ]


@pytest.mark.parametrize("is_outside", [False, True])
def test_restore_point_is_printed_only_for_the_database_of_the_cluster(cluster, monkeypatch, is_outside):
    monkeypatch.setattr("bulkhead.operations.commands.deploy.prepare._has_own_database", lambda _: is_outside)
    cluster.succeeds("deploy")
    assert ("db.restore --to 2027-01-05T10:00:00Z" in "".join(cluster.output)) != is_outside


def test_separate_workers_pause_too_whatever_the_waves(new_cluster):
    cluster = new_cluster(servers=("host1", "host2"), workers=("host3", "host4"), at_once="50%")
    cluster.succeeds("deploy")
    assert serves(cluster, NEW)


def test_rollback_reverses_the_migration_in_a_pause(cluster):
    cluster.succeeds("deploy")
    cluster.succeeds("rollback")
    assert "requests held" in cluster.calls
    assert serves(cluster, OLD)


@pytest.mark.parametrize(
    ("cost", "option"), [({"seconds": 600}, "--accept-downtime"), ({"losses": ["x"]}, "--accept-data-loss")]
)
def test_yes_is_no_consent(cluster, cost, option):
    cluster.database.migration = replace(RENAME, **cost)
    assert option in cluster.fails("deploy", 3).hint
    assert not cluster.steps()
    cluster.succeeds(f"deploy {option}")


@pytest.mark.parametrize("reversal", [LOSSY, SchemaPlan(UNFIT, ["a column is gone"])])
def test_rollback_to_an_unfit_release_is_refused(cluster, reversal):
    cluster.database.reversal = reversal
    cluster.succeeds("deploy")
    assert ("--accept-data-loss" in cluster.fails("rollback", 3).hint) == (reversal == LOSSY)
    assert serves(cluster, NEW)


@pytest.mark.parametrize("call", ["host2 pause", "host1 gate await", "requests held", "host3 close"])
def test_nothing_is_migrated_unless_all_have_paused(cluster, call):
    cluster.refused.add(call)
    cluster.fails("deploy --max-failed 1", 4)
    assert serves(cluster, OLD)
    assert cluster.requests == "pass"


@pytest.mark.parametrize("fault", ["worse", "broken", "unready"])
def test_bad_release_is_rolled_back_with_its_migration(cluster, fault):
    cluster.worse = {("host1", NEW)} if fault == "worse" else set()
    cluster.broken = {NEW} if fault == "broken" else set()
    cluster.refused = {"host2 reopen"} if fault == "unready" else set()
    cluster.fails("deploy", 7)
    assert serves(cluster, OLD)
    assert cluster.requests == "pass"
    assert cluster.calls.count("requests held") == (1 if fault == "unready" else 2)


def test_bad_release_stays_if_its_rollback_would_lose_data(cluster):
    cluster.database.reversal, cluster.worse = LOSSY, {("host1", NEW)}
    error = cluster.fails("deploy", 4)
    assert serves(cluster, NEW)
    assert f"bulkhead rollback {OLD} --accept-data-loss" in error.hint
    cluster.succeeds(f"rollback {OLD} --accept-data-loss")
    assert serves(cluster, OLD)


@pytest.mark.parametrize("state", ["old", "halfway"])
def test_failed_migration_leaves_the_old_release_serving(cluster, state):
    cluster.database.fails_at = state
    cluster.fails("deploy", 4)
    assert serves(cluster, OLD)
    assert cluster.requests == "pass"


def test_maintenance_page_if_no_release_fits_until_a_fix_is_deployed(cluster):
    cluster.database.fails_at, cluster.database.reversal = "halfway", LOSSY
    cluster.fails("deploy", 4)
    cluster.wait()
    assert cluster.requests == "maintenance"
    assert all(host.is_closed for host in cluster.hosts.values())
    cluster.work_tree = FIX
    cluster.succeeds("deploy")
    assert serves(cluster, FIX)
    assert cluster.requests == "pass"


def test_skipped_host_is_marked_before_the_migration(cluster):
    cluster.dead.add("host3")
    marks = []
    cluster.on["host1 gate open"] = lambda: marks.append(cluster.hosts["host1"].mark)
    cluster.succeeds("deploy --skip host3")
    final = cluster.hosts["host1"].mark
    assert [(mark["paused"], [*mark["missed"]]) for mark in (*marks, final)] == [
        (True, ["host3"]),
        (False, ["host3"]),
    ]
    assert final["serial"] > marks[0]["serial"] + 1


def make_bad(cluster):
    cluster.worse = {(host, NEW) for host in THREE}


@pytest.mark.parametrize(
    ("command", "options"),
    [("deploy", {}), ("deploy", {"prepare": make_bad}), ("rollback", {"after": "deploy"})],
)
def test_killed_controller_leaves_a_release_that_fits(new_cluster, command, options):
    for cluster in at_each_call(new_cluster, command, Cluster.kill, **options):
        cluster.wait()
        assert serves(cluster, OLD) or serves(cluster, NEW), cluster.calls


@pytest.mark.parametrize(("command", "release"), [("deploy --resume", NEW), ("rollback", OLD)])
def test_next_command_ends_the_pause_of_a_killed_controller(new_cluster, command, release):
    for cluster in at_each_call(new_cluster, "deploy", Cluster.kill):
        if cluster.status_hint():
            cluster.succeeds(command)
            assert serves(cluster, release)
            assert cluster.requests == "pass"


def test_host_that_dies_at_any_step_leaves_the_others_serving(new_cluster):
    for dead in ("host1", "host3"):
        for cluster in at_each_call(new_cluster, "deploy", lambda cluster, dead=dead: cluster.dead.add(dead)):
            assert serves(cluster, OLD) or serves(cluster, NEW), cluster.calls
            assert cluster.requests == "pass"


def test_ctrl_c_at_any_step_leaves_a_release_serving(new_cluster):
    for cluster in at_each_call(new_cluster, "deploy", lambda cluster: getattr(cluster, "interrupt", list)()):
        assert serves(cluster, OLD) or serves(cluster, NEW), cluster.calls
        assert cluster.requests == "pass"


def test_next_deploy_cleans_up(cluster):
    cluster.succeeds("deploy")
    assert "host1 clean-up" not in cluster.calls
    cluster.database.leftovers, cluster.work_tree = ["the column a"], FIX
    cluster.succeeds("deploy")
    assert cluster.calls.index("host1 clean-up") > cluster.calls.index("host3 finish")
