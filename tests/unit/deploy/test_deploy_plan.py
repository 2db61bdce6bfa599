"""The plan of a rollout: batches, concurrency, switches in place, and refusals."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest
from rollout_fakes import NEW, OLD, POOLS, TARGET, balancers, node, nodes

from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.deploy import migrations
from bulkhead.operations.commands.deploy.judge.verdict import Bounds
from bulkhead.operations.commands.deploy.plan import ROLLBACK, DeployPlan, lines, make_plan, sizes
from bulkhead.operations.commands.deploy.settings import settings_of
from bulkhead.operations.tiers.app_servers import pools as app_servers_pools
from bulkhead.operations.tiers.app_servers.pools import ServerPool
from bulkhead.operations.tiers.application.facts import DeployFacts, require_sound


def names(count: int) -> list[str]:
    return [f"app{number}" for number in range(1, count + 1)]


def plan(count: int, up: list[str] | None = None, **options: Any) -> DeployPlan:
    hosts = names(count)
    statistics = balancers(hosts, down=[host for host in hosts if up is not None and host not in up])
    return make_plan(
        options.pop("operation", "deploy"),
        TARGET,
        nodes(hosts),
        options.pop("pools", POOLS),
        statistics,
        **{"batches": "1,25%,100%", **options},
    )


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


@pytest.mark.parametrize("count", [1, 2, 3, 50, 500])
def test_each_host_is_switched_exactly_once(count: int) -> None:
    planned = plan(count)
    assert sorted(planned.hosts) == sorted(names(count))
    assert len(planned.batches[0].hosts) == 1
    for batch in planned.batches:
        assert 1 <= batch.at_once <= max(1, count // 4)
        # With one batch's servers away, every pool keeps what it needs, or the only one is swapped.
        assert count - batch.at_once >= 1 or planned.swapped == {"app1"}


def test_only_server_is_switched_in_place() -> None:
    planned = plan(1)
    assert planned.swapped == {"app1"}
    assert any("starts beside the old one" in line for line in plan_lines(planned))


def test_servers_are_switched_in_place_if_min_healthy_needs_all() -> None:
    needed = (replace(POOLS[0], min_healthy=3),)
    assert plan(3, pools=needed).swapped == set(names(3))
    assert plan(4, pools=needed).swapped == set()


def test_min_healthy_limits_the_concurrency() -> None:
    needed = (replace(POOLS[0], min_healthy=48),)
    assert plan(50, pools=needed).batches[-1].at_once == 2
    assert plan(50).batches[-1].at_once == 12


def test_nothing_is_drained_if_all_servers_are_down() -> None:
    planned = plan(3, up=[])
    assert planned.swapped == set(names(3))
    assert all(batch.at_once == 1 for batch in planned.batches)


def test_only_the_last_healthy_server_is_switched_in_place() -> None:
    assert plan(3, up=["app2"]).swapped == {"app2"}


def test_workers_go_first_in_a_deploy_and_last_in_a_rollback() -> None:
    hosts = {
        **nodes(["app1", "app2"]),
        "worker1": node("worker1", has_pools=False, has_queues=True, has_beat=True),
        "worker2": node("worker2", has_pools=False, has_queues=True, has_beat=True, workers_drained=True),
    }
    statistics = balancers(["app1", "app2"])
    planned = make_plan("deploy", TARGET, hosts, POOLS, statistics, migrate=["migrate"], batches="1,100%")
    assert [batch.name for batch in planned.batches] == ["workers", "canary", "batch 2"]
    assert planned.beats == ("worker1",)
    assert planned.migrate_on == "worker1"
    # The migration, four hosts, a scheduler, the external check.
    assert planned.steps == 7
    back = make_plan(ROLLBACK, TARGET, hosts, POOLS, statistics)
    assert [batch.name for batch in back.batches] == ["batch 1", "workers"]


def test_hosts_without_a_release_switch_at_once() -> None:
    """A host added to hosts that already have the release does not wait for a canary either."""
    hosts = nodes(names(8)) | {
        f"worker{number}": node(f"worker{number}", has_pools=False, has_queues=True) for number in range(8)
    }
    new = {name: replace(host, current=None) for name, host in hosts.items()}
    down = balancers(names(8), down=names(8))
    planned = make_plan("deploy", TARGET, new, POOLS, down, batches="1,25%,100%")
    assert [(batch.name, batch.at_once) for batch in planned.batches] == [("workers", 8), ("batch 1", 8)]
    added = {name: replace(host, current=NEW) for name, host in hosts.items()} | {"app8": new["app8"]}
    planned = make_plan("deploy", TARGET, added, POOLS, balancers(names(7)), batches="1,25%,100%")
    assert [batch.hosts for batch in planned.batches if "app8" in batch.hosts] == [("app8",)]
    assert "canary" not in [batch.name for batch in planned.batches]
    # A host that already serves another release requires a careful rollout.
    some = new | {"app1": hosts["app1"], "worker1": hosts["worker1"]}
    planned = make_plan("deploy", TARGET, some, POOLS, balancers(["app1"]), batches="1,25%,100%")
    assert [(batch.name, batch.at_once) for batch in planned.batches[:2]] == [("workers", 2), ("canary", 1)]


def test_current_hosts_are_skipped_and_leftover_drains_go_first() -> None:
    hosts = nodes(names(4))
    hosts["app1"] = replace(hosts["app1"], current=NEW)
    hosts["app4"] = replace(hosts["app4"], current=NEW)
    planned = make_plan(
        "deploy",
        TARGET,
        hosts,
        POOLS,
        balancers(names(4), drained=["app4"]),
        own=frozenset({("app4", "web")}),
    )
    assert planned.hosts == ("app4", "app2", "app3")
    done = make_plan("deploy", TARGET, {"app1": hosts["app1"]}, POOLS, balancers(["app1"]))
    assert done.nothing_to_do


def test_a_server_that_an_operator_drained_is_not_the_canary() -> None:
    planned = plan(4, held=frozenset({("app1", "web")}), own=frozenset({("app1", "api"), ("app3", "web")}))
    assert planned.hosts == ("app3", "app2", "app4", "app1")
    assert planned.batches[0].hosts == ("app3",)


@pytest.mark.parametrize("broken", [{"consistent": False}, {"sha256": {NEW: "other", OLD: "o"}}])
def test_inconsistent_host_is_switched_again_without_a_migration(broken: Mapping[str, Any]) -> None:
    planned = make_plan(
        "deploy", TARGET, {"app1": node("app1", NEW, **broken)}, POOLS, {}, migrate=["migrate"]
    )
    assert planned.hosts == ("app1",)
    assert planned.migrate == ()


def plan_lines(planned: DeployPlan) -> list[str]:
    return lines(planned, POOLS, {"default": 80}, max_failed=0, on_failure="rollback", bake=30)


def test_plan_shows_steps_deadlines_and_failure_policy() -> None:
    planned = plan(
        5, migrate=["manage", "migrate"], held=frozenset({("app2", "web")}), lost={"app9": "timed out"}
    )
    shown = "\n".join(plan_lines(planned))
    for expected in (
        f"Deploy {NEW}",
        f"current: {OLD} on app1, app2, app3, app4 and app5",
        "migrate on app1, before any host switches: manage migrate",
        "canary: app1",
        "app2: drained by an operator; switches, but stays drained",
        "up to 60 s to finish",
        "SKIPPED app9: unreachable (timed out)",
        "If any host fails, all hosts roll back. Migrations are not reverted.",
    ):
        assert expected in shown


# --- refusals -----------------------------------------------------------------------------------------------


def cluster_facts(count: int = 3, **changes: Any) -> DeployFacts:
    hosts = names(count)
    base = DeployFacts(nodes(hosts), {}, balancers(hosts), {}, {})
    return replace(base, **changes)


def refused(state: DeployFacts, pools: tuple[ServerPool, ...] = POOLS, **options: Any) -> str:
    given: dict[str, Any] = {
        "max_failed": 0, "has_balancers": True, "repairs": False, "marked": frozenset(), **options,
    }  # fmt: skip
    with pytest.raises(RefusedError) as error:
        require_sound(state, TARGET, pools, **given)
    return str(error.value)


def test_healthy_cluster_is_accepted() -> None:
    require_sound(
        cluster_facts(), TARGET, POOLS, max_failed=0, has_balancers=True, repairs=False, marked=frozenset()
    )


def test_pool_below_min_healthy_is_refused() -> None:
    short = cluster_facts(balancers=balancers(names(3), down=["app2", "app3"]))
    message = refused(short, (replace(POOLS[0], min_healthy=2),))
    assert "needs 2 servers (min_healthy), but has 1" in message
    assert "Out of service: app2 and app3" in message
    # A deploy is allowed if it repairs the pool, or if all servers are already down.
    for state, repairs in (
        (short, True),
        (cluster_facts(balancers=balancers(names(3), down=names(3))), False),
    ):
        require_sound(
            state, TARGET, POOLS, max_failed=0, has_balancers=True, repairs=repairs, marked=frozenset()
        )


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
    options: dict[str, Any] = {
        "max_failed": 0,
        "has_balancers": True,
        "repairs": False,
        "marked": frozenset(),
    }
    require_sound(facts, replace(TARGET, needed_bytes={"app1": 10**6, "app2": 10**10}), POOLS, **options)
    with pytest.raises(RefusedError, match="app1 has 1000 MB free"):
        require_sound(facts, replace(TARGET, needed_bytes={"app1": 10**9}), POOLS, **options)


def test_unreachable_hosts_count_against_max_failed() -> None:
    unreachable = cluster_facts(lost={"app9": "timed out"})
    assert "--skip app9" in refused(unreachable)
    require_sound(
        unreachable, TARGET, POOLS, max_failed=1, has_balancers=True, repairs=False, marked=frozenset()
    )


def test_agreeing_load_balancers_report_their_drains() -> None:
    assert app_servers_pools.disagreements(POOLS, balancers(names(2))) == []
    assert app_servers_pools.drained_in(balancers(names(2), drained=["app1"]), POOLS) == {("app1", "web")}


# --- settings -----------------------------------------------------------------------------------------------


def test_options_override_the_inventory_and_the_defaults() -> None:
    from cluster_fakes import inventory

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
    from cluster_fakes import inventory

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
    from cluster_fakes import inventory

    with pytest.raises(SettingsError, match=name):
        settings_of(inventory(**{name: value}), {})


# --- migrations ---------------------------------------------------------------------------------------------


def test_new_migrations_are_listed() -> None:
    files = migrations.parse(
        f"= {OLD}\n./jobs/migrations/__init__.py\n./jobs/migrations/0001_initial.py\n"
        f"= {NEW}\n./jobs/migrations/0001_initial.py\n./jobs/migrations/0002_more.py\n"
        "./migrations/0001_a.py\n"
    )
    assert migrations.new_lines(files[NEW], files[OLD]) == [
        "    new: jobs/migrations/0002_more.py",
        "    new: migrations/0001_a.py",
    ]
    assert migrations.new_lines(files[OLD], files[OLD]) == ["    no new migrations"]
    assert "unknown until the release is uploaded" in migrations.new_lines(None, files[OLD])[0]
