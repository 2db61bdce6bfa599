"""The plan of a rollout: its batches, the facts that it rests on, and refusals."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import inventory
from rollout_fakes import APPLICATION, NEW, OLD, POOLS, QUEUE, TARGET, balancers, node, nodes

from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.deploy import plan_text
from bulkhead.operations.commands.deploy.plan import DEPLOY, build_plan, sizes
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.commands.deploy.verification.verdict import Bounds
from bulkhead.operations.tiers.app_servers import pools as app_servers_pools
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.facts import DeployFacts, node_of, require_healthy, require_hosts
from tests.unit.deploy.simulated_hosts import Host


def names(count: int) -> list[str]:
    return [f"app{number}" for number in range(1, count + 1)]


@pytest.mark.parametrize(
    ("total", "spec", "expected"),
    [
        (1, "1,25%,100%", [1]),
        (2, "1,25%,100%", [1, 1]),
        (3, "1,25%,100%", [1, 2]),
        (50, "1,25%,100%", [1, 12, 37]),
        (500, "1,25%,100%", [1, 124, 375]),
        # 10% of 3 is a fraction of a host: it is rounded up, and no batch is empty.
        (3, "10%,20%,30%,100%", [1, 2]),
        (7, "33%,66%,99%", [3, 2, 2]),
        # The remaining hosts form a last batch.
        (10, "1,50%", [1, 4, 5]),
        (10, "3, 3, 2", [3, 7]),
        (4, "9", [4]),
        (0, "1,100%", []),
    ],
)
def test_sizes_of_batches(total: int, spec: str, expected: list[int]) -> None:
    assert sizes(total, spec) == expected
    assert sum(sizes(total, spec)) == total


@pytest.mark.parametrize("broken", [{"consistent": False}, {"sha256": {NEW: "other", OLD: "o"}}])
def test_inconsistent_host_is_switched_again_without_a_migration(broken: Mapping[str, Any]) -> None:
    planned = build_plan(DEPLOY, TARGET, {"app1": node("app1", NEW, **broken)}, migrate=["migrate"])
    assert (planned.hosts, planned.migrate) == (("app1",), ())


def test_plan_shows_steps_deadlines_and_failure_policy() -> None:
    hosts = nodes(names(3), has_queues=True)
    planned = build_plan(
        DEPLOY,
        TARGET,
        hosts,
        batches="1",
        migrate=["migrate"],
        after=["warm"],
        drained=["app1"],
        lost={"app9": "late"},
    )
    shown = "\n".join(plan_text.lines(planned, settings_of(inventory(), {}), POOLS, {"default": 80}))
    for expected in (
        f"Deploy {NEW}",
        f"current: {OLD} on app1, app2 and app3",
        "migrate on app2",
        "canary: app2",
        "app1: drained by an operator",
        "then run on app2: warm",
        "up to 60 s",
        "up to 80 s",
        "SKIPPED app9: unreachable (late)",
        "If any host fails, all hosts roll back",
    ):
        assert expected in shown


# --- facts --------------------------------------------------------------------------------------------------

RUNS = {"running": {NEW: "active/running"}, "enabled": [NEW]}
DRAINED = {"by": "ann@desk", "at": "today"}


@pytest.mark.parametrize(
    ("changes", "consistent"),
    [
        ({}, True),
        ({"pools": {"web": {**RUNS, "running": {}}}}, False),
        ({"pools": {"web": {**RUNS, "running": {NEW: "activating/auto-restart"}}}}, False),
        ({"pools": {"web": {**RUNS, "running": dict.fromkeys((OLD, NEW), "active/running")}}}, False),
        ({"pools": {"web": {**RUNS, "enabled": [OLD]}}}, False),
        ({"queues": {}}, False),
        ({"rollout": {"release": NEW, "fallback": None}}, False),
        ({"drained": DRAINED}, False),
        ({"drained": DRAINED, "queues": {"default": {**RUNS, "running": {}}}}, True),
    ],
)
def test_host_is_consistent_if_it_runs_and_enables_one_release(
    changes: dict[str, Any], consistent: bool
) -> None:
    described = {**APPLICATION, "celery": "shop:app", "queues": {"default": QUEUE}}
    application = inventory(application=described).checked_application()
    listing = Host({"pools": "web", "queues": "default"}, NEW, {NEW}, NEW).listing() | changes
    assert node_of("app1", listing, application, True, True).consistent is consistent


@pytest.mark.parametrize("name", ["gunicorn_start_deadline_seconds", "release_migrate_deadline_seconds"])
def test_invalid_deadline_is_reported_before_any_change(name: str) -> None:
    invalid = inventory(application=APPLICATION, **{name: "{{ patience }}"})
    with pytest.raises(SettingsError, match=name):
        DeployCluster(invalid, None, None, invalid.checked_application())


def test_migration_timeout_comes_from_the_inventory() -> None:
    slow = inventory(application=APPLICATION, release_migrate_deadline_seconds=7200)
    assert DeployCluster(slow, None, None, slow.checked_application()).schema.seconds["app1"] > 7200


# --- refusals -----------------------------------------------------------------------------------------------


def cluster_facts(count: int = 3, **changes: Any) -> DeployFacts:
    hosts = names(count)
    base = DeployFacts(nodes(hosts), {}, balancers(hosts), {}, {})
    return replace(base, **changes)


def check(state: DeployFacts, pools: Any = POOLS, target: Any = TARGET, *, repairs: bool = False) -> None:
    require_healthy(state, target, pools, has_balancers=True, repairs=repairs)


def refused(state: DeployFacts, pools: Any = POOLS, target: Any = TARGET) -> str:
    with pytest.raises(RefusedError) as error:
        check(state, pools, target)
    return str(error.value)


def test_pool_below_min_healthy_is_refused() -> None:
    short, pools = (
        cluster_facts(balancers=balancers(names(3), down=["app2", "app3"])),
        [replace(POOLS[0], min_healthy=2)],
    )
    assert "Out of service: app2 and app3" in refused(short, pools)
    check(cluster_facts(), pools)
    # A deploy is allowed if it repairs the pool, or if all servers are already down.
    check(short, pools, repairs=True)
    check(cluster_facts(balancers=balancers(names(3), down=names(3))), pools)


def test_disagreeing_load_balancers_are_refused() -> None:
    differing = {**balancers(names(3)), **balancers(names(3), drained=["app2"], lbs=["lb2"])}
    assert "app2 in pool web: lb1 reports up, lb2 reports drained" in refused(
        cluster_facts(balancers=differing)
    )


def test_deploy_needs_a_reachable_load_balancer() -> None:
    assert "No load balancer responds" in refused(cluster_facts(balancers={}, silent={"lb1": "down"}))


def test_full_release_disk_is_refused() -> None:
    """The hint suggests pruning only if the host has old releases."""
    current = nodes(["app1"], free_bytes=5_000_000, sha256={OLD: "o"})
    message = refused(cluster_facts(nodes=current))
    assert "app1 has 5 MB free" in message
    assert "ssh app1 df -h /srv" in message
    more = nodes(["app1"], free_bytes=5_000_000, sha256={OLD: "o", "f" * 12: "f"})
    assert "prune --keep 2" in refused(cluster_facts(nodes=more))


def test_disk_needs_room_only_for_what_the_host_lacks() -> None:
    facts = cluster_facts(nodes=nodes(["app1"], free_bytes=10**9, sha256={OLD: "o"}))
    check(facts, target=replace(TARGET, needed_bytes={"app1": 10**6, "app2": 10**10}))
    assert "app1 has 1000 MB free" in refused(facts, target=replace(TARGET, needed_bytes={"app1": 10**9}))


def test_unreachable_hosts_count_against_max_failed() -> None:
    unreachable = cluster_facts(lost={"app9": "timed out"})
    require_hosts(unreachable, 1)
    with pytest.raises(RefusedError, match="--skip app8,app9"):
        require_hosts(unreachable, 0, ["app8"])


def test_agreeing_load_balancers_report_their_drains() -> None:
    assert app_servers_pools.disagreements(POOLS, balancers(names(2))) == []
    assert app_servers_pools.drained_in(balancers(names(2), drained=["app1"]), POOLS) == {("app1", "web")}


# --- settings -----------------------------------------------------------------------------------------------


def test_options_override_the_inventory_and_the_defaults() -> None:
    settings = settings_of(
        inventory(deploy_max_failed=2, deploy_bake_seconds=5), {"bake": "7", "canary": "3"}
    )
    assert (settings.max_failed, settings.bake_seconds, settings.batches) == (2, 7, "3,1,25%,100%")
    assert sizes(8, settings.batches) == [3, 5]
    bounds = settings_of(inventory(deploy_error_share=0, deploy_latency_factor=2), {}).bounds
    assert bounds == Bounds(error_share=0, latency_factor=2, least_requests=50)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"batches": "1,banana"}, "--batches"),
        ({"on_failure": "pray"}, "--on-failure"),
        ({"max_failed": "-1"}, "--max-failed"),
        ({"bake": "soon"}, "--bake"),
        ({"canary": "0"}, "--canary"),
    ],
)
def test_invalid_option_is_named(options: dict[str, str], expected: str) -> None:
    with pytest.raises(SettingsError) as error:
        settings_of(inventory(), options)
    assert expected in str(error.value)
    assert next(iter(options.values())) in str(error.value)


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("deploy_at_once", "some"),
        ("deploy_error_share", 2),
        ("deploy_error_share", "0.02"),
        ("deploy_error_share", "{{ share }}"),
        ("deploy_latency_factor", 0.5),
        ("deploy_latency_factor", float("nan")),
        ("deploy_least_requests", 0),
        ("deploy_least_requests", True),
        ("deploy_least_requests", 2.5),
        ("deploy_least_requests", float("inf")),
    ],
)
def test_invalid_variable_is_named(name: str, value: Any) -> None:
    with pytest.raises(SettingsError, match=name):
        settings_of(inventory(**{name: value}), {})
