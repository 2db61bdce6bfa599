"""Who owns a drain: interrupted operations, operators' changes in the meantime, and load balancers that were
unreachable at the end.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import server
from rollout_fakes import NEW, POOLS, Killed, Played, balancers

from bulkhead.cluster.haproxy import Statistics
from bulkhead.errors import FailedError
from bulkhead.operations.commands.deploy import resume
from bulkhead.operations.commands.deploy.plan import DEPLOY
from bulkhead.operations.tiers.app_servers import drain
from bulkhead.operations.tiers.app_servers.pools import Mark, ServerPool
from tests.unit.deploy.test_deploy_run import Operation, assert_healthy, hosts_of

API = replace(POOLS[0], name="api")
BEGAN = {"operation": DEPLOY, "release": NEW, "by": "ann@desk", "at": "today", "event": "began"}


@pytest.fixture(autouse=True)
def _no_waits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drain, "POLL_SECONDS", 0)
    monkeypatch.setattr(drain, "UP_SECONDS", 0)


def entry(event: str, host: str = "app1", **fields: Any) -> dict[str, Any]:
    return {"event": event, "host": host, **fields}


DRAINING = entry("draining", pools=["web", "api"])


def operator_action(operation: str, *pools: str) -> list[dict[str, Any]]:
    """A later action by an operator."""
    return [{**BEGAN, "operation": operation, "host": "app1", "pools": list(pools)}]


BOTH = {("app1", "web"), ("app1", "api")}


@pytest.mark.parametrize(
    ("entries", "later", "own"),
    [
        ([DRAINING], [], BOTH),
        # The operation recorded no drain, so an operator made it, with or without the lock.
        ([], [], set()),
        ([entry("draining", "app2", pools=["web"])], [], set()),
        ([DRAINING, entry("back")], [], set()),
        ([DRAINING, entry("failed", serves=True)], [], set()),
        ([DRAINING, entry("failed", serves=False)], [], BOTH),
        ([DRAINING], [operator_action("drain", "web", "api")], set()),
        # The operator drained one pool. The other pool's drain still belongs to the operation.
        ([DRAINING], [operator_action("drain", "web")], {("app1", "api")}),
        ([DRAINING], [operator_action("undrain", "web")], {("app1", "api")}),
        ([DRAINING], [operator_action("drain")], BOTH),  # a drain of its workers
        (
            [DRAINING],
            [operator_action("undrain", "web", "api"), operator_action("drain", "web", "api")],
            set(),
        ),
    ],
)
def test_drains_are_attributed_to_the_deploy_or_the_operator(
    entries: Sequence[dict[str, Any]], later: list[list[dict[str, Any]]], own: set[Mark]
) -> None:
    left = resume.left_by([[BEGAN, *entries], *later])
    held, resumed = resume.drained_by(left, BOTH)
    assert resumed == own
    assert held == BOTH - own


def test_drains_are_inherited_across_interrupted_deploys() -> None:
    first = [BEGAN, DRAINING]
    own = resume.left_by([first]).made  # type: ignore[union-attr]  # it is there
    second = [{**BEGAN, "marked": sorted(own)}]
    assert resume.drained_by(resume.left_by([first, second]), BOTH)[1] == BOTH


def test_completed_deploy_owns_no_drains() -> None:
    left = resume.left_by([[BEGAN, DRAINING, {**BEGAN, "event": "ended", "result": "done"}]])
    assert resume.drained_by(left, BOTH) == (frozenset(BOTH), frozenset())


def interrupted(cluster: Played) -> Operation:
    operation = Operation(cluster)
    operation.ledger.then["drained app1"] = cluster.kill
    with pytest.raises(Killed):
        operation.run()
    return operation


def test_drain_without_the_lock_survives_a_resume() -> None:
    """etcd was down, so the drain is not in the shared ledger."""
    cluster = Played(hosts_of(3))
    operation = interrupted(cluster)
    assert cluster.drained == {"app1"}
    cluster.drained.add("app3")
    Operation(cluster, operation.operations).run()
    assert cluster.releases() == {NEW}
    assert cluster.drained == {"app3"}


def test_resume_undrains_only_the_pools_that_the_deploy_drained(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    pools = (POOLS[0], API)
    monkeypatch.setattr(Played, "pools", pools)
    cluster = Played(hosts_of(3))
    operation = interrupted(cluster)
    operation.operations.append(operator_action("drain", "web"))
    again = Operation(cluster, operation.operations)
    assert again.plan.held == {"app1"}
    again.run()
    assert cluster.releases() == {NEW}
    assert "ready app1 api" in cluster.asked
    assert not [call for call in cluster.asked if call in ("ready app1 web", "ready app1 web api")]


def test_drain_by_an_operator_during_a_deploy_is_kept() -> None:
    cluster = Played(hosts_of(3))
    original = cluster.switch

    def switch(host: str, *arguments: Any, **options: Any) -> str:
        if host == "app3":
            cluster.drained.add("app4")
        return original(host, *arguments, **options)

    cluster.nodes |= {"app4": replace(cluster.nodes["app3"], host="app4", current=NEW)}
    cluster.switch = switch  # type: ignore[method-assign]  # only here
    Operation(cluster).run()
    assert cluster.drained == {"app4"}


def test_unreachable_host_stays_drained_and_the_drain_stays_the_deploys() -> None:
    cluster = Played(hosts_of(3))
    operation = interrupted(cluster)
    original = cluster.balancers
    del cluster.nodes["app1"]
    cluster.balancers = lambda: {  # type: ignore[method-assign]  # load balancers still list it
        name: replace(statistics, servers=(*statistics.servers, server("pool_web", "app1", drained=True)))
        for name, statistics in original().items()
    }
    again = Operation(cluster, operation.operations)
    again.run()
    assert "ready app1 web" not in cluster.asked
    left = resume.left_by([*operation.operations[:1], again.ledger.entries[:-1]])
    assert left is not None
    assert left.made == {("app1", "web")}


# --- unreachable load balancers -----------------------------------------------------------------------------


def test_load_balancer_that_missed_an_undrain_is_reported() -> None:
    cluster = Played(hosts_of(3))
    original = cluster.switch

    def switch(host: str, *arguments: Any, **options: Any) -> str:
        if host == "app2":
            cluster.silent = ["lb2"]
        return original(host, *arguments, **options)

    cluster.switch = switch  # type: ignore[method-assign]  # only here
    operation = Operation(cluster)
    operation.run()
    # It received the drain of app2 but not the undrain. For app3 it received neither.
    assert operation.rollout.ends() == (
        "\n  lb2 missed the undrain of app2, and may still have it drained. "
        "Once lb2 is reachable, run: bulkhead undrain app2"
    )
    assert cluster.without_sessions == ["app1", "app2"], "lb2 may go on sending requests to app3"


def test_load_balancer_that_recovers_in_time_is_not_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Played(hosts_of(3))
    mark, original = cluster.mark, cluster.balancers
    recovered = balancers(["app1", "app2", "app3"], drained=["app1"], lbs=["lb2"])

    def marked(state: str, host: str, pools: Sequence[ServerPool]) -> Sequence[str]:
        mark(state, host, pools)
        return ["lb2"] if (state, host) == ("ready", "app1") and "probe app3" not in cluster.asked else []

    def late() -> dict[str, Statistics]:
        return (
            {**original(), **recovered} if cluster.asked and cluster.asked[-1] == "probe app3" else original()
        )

    monkeypatch.setattr(cluster, "mark", marked)
    monkeypatch.setattr(cluster, "balancers", late)
    operation = Operation(cluster)
    operation.run()
    assert cluster.asked[-1] == "ready app1 web"
    assert operation.rollout.ends() == ""
    assert_healthy(cluster, NEW)


def test_deploy_fails_if_a_server_stays_drained(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Played(hosts_of(3))
    original = cluster.balancers
    recovered = balancers(["app1", "app2", "app3"], drained=["app2"], lbs=["lb2"])

    def late() -> dict[str, Statistics]:
        if not cluster.asked or cluster.asked[-1] != "probe app3":
            return original()
        cluster.fails[("ready", "app2")] = "no load balancer accepted it"
        return {**original(), **recovered}

    monkeypatch.setattr(cluster, "balancers", late)
    with pytest.raises(FailedError, match="some could not be undrained") as failed:
        Operation(cluster).run()
    assert "NOT SERVING app2: bulkhead undrain app2" in str(failed.value)


def test_failed_undrain_is_reported_beside_the_original_error() -> None:
    cluster = Played(hosts_of(3))
    operation = interrupted(cluster)
    again = Operation(cluster, operation.operations)
    cluster.fails[("migrate", "app1")] = "no such column"
    cluster.fails[("ready", "app1")] = "no load balancer accepted it"
    with pytest.raises(FailedError, match="no such column") as failed:
        again.run()
    assert "NOT SERVING app1: bulkhead undrain app1" in str(failed.value)
