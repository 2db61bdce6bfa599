"""The applications' memory limits, and what a converge does about observed peaks."""

import itertools

import pytest

from bulkhead.config.capacity.ceiling import limits, tier_shares
from bulkhead.config.capacity.memory import APPLICATION, for_application
from bulkhead.config.capacity.sizes import HostCapacity
from bulkhead.config.description.defaults import beside, completed
from plugins.filter.memory import memory_plan, memory_plans

TIERS = [
    "app_servers",
    "workers",
    "load_balancers",
    "databases",
    "brokers",
    "caches",
    "object_stores",
    "monitors",
]
JOBS = {"queues": {"default": None}, "beat": ["beat"]}
FIXED = {"pools": {"web": {"memory_megabytes": 300}}, "timers": {"tick": {}}}


def described(megabytes, groups, *fields):
    written = [{"name": f"app{slot}", "slot": slot, **own} for slot, own in enumerate(fields)]
    nodes = frozenset({HostCapacity(for_application(megabytes, groups), True, "workers" in groups)})
    return [(own, completed(own, lambda own=own: beside(lambda: nodes, own, written))) for own in written]


def limits_of(megabytes, groups, *fields):
    return limits(megabytes, groups, described(megabytes, groups, *fields))


@pytest.mark.parametrize(
    ("megabytes", "fields", "web"), [(3800, [{}], 800), (3800, [JOBS], 768), (8192, [JOBS] * 3, 1280)]
)
def test_pool_grows_on_a_host_with_every_tier(megabytes, fields, web):
    assert limits_of(megabytes, TIERS, *fields)["app0"]["derived"]["app0-web"] == web


def test_explicit_limit_is_reserved_for_two_releases():
    first, second = limits_of(2304, ["app_servers"], {}, FIXED).values()
    assert first == {"ceiling": 2048, "application": 1448, "derived": {"app0-web": 1192}, "explicit": {}}
    assert second == {"ceiling": 2048, "application": 1792, "derived": {}, "explicit": {"app1-web": 300}}


def test_ssh_sessions_are_subtracted_from_the_ceiling():
    pools = {"web": None, "git": {"ssh": {"memory_megabytes": 512}}}
    assert limits_of(2304, ["app_servers"], {"pools": pools})["app0"]["ceiling"] == 1536


def test_ceiling_is_the_tiers_share_and_no_limit_is_below_a_pools_share():
    kinds = [{}, JOBS, FIXED]
    for megabytes, *fields in itertools.product(range(2000, 33000, 900), kinds, kinds):
        applications = described(megabytes, TIERS, *fields)
        shares = tier_shares(megabytes, TIERS, applications)
        own = limits(megabytes, TIERS, applications)["app0"]
        assert 0 <= own["ceiling"] - shares[APPLICATION] <= shares["databases"] // 2
        share = applications[0][1]["pools"]["web"]["memory_megabytes"]
        assert share <= (own["derived"] | own["explicit"])["app0-web"] < own["application"] < own["ceiling"]


@pytest.mark.parametrize("megabytes", [7900, 16000, 65536])
def test_added_application_changes_no_size_and_no_tier(megabytes):
    groups, mail = TIERS[:5], {"queues": {"mail": None}}
    before, after = described(megabytes, groups, mail), described(megabytes, groups, mail, mail)
    assert after[0] == before[0]
    assert tier_shares(megabytes, groups, after) == tier_shares(megabytes, groups, before)


def test_applications_keep_their_workers_until_the_host_is_full():
    def workers(count):
        return [own["pools"]["web"]["workers"] for _, own in described(2304, ["app_servers"], *[{}] * count)]

    assert [workers(count) for count in (1, 2, 3, 4)] == [[2], [2, 2], [2, 2, 1], [1, 1, 1, 1]]


def test_tiers_shrink_for_an_application_that_needs_more_than_the_page_cache():
    large = {"pools": {"web": {"memory_megabytes": 2048}}}
    before, after = (tier_shares(8192, TIERS, described(8192, TIERS, *own)) for own in ([{}], [{}, large]))
    assert after["databases"] < before["databases"]


def test_limits_of_all_applications_are_written_together():
    plan = memory_plans(limits_of(2304, ["app_servers"], {}, {}), "app0", {})
    paths = [file["path"].removeprefix("/etc/systemd/system/") for file in plan["files"]]
    assert len(paths) == len(set(paths))
    assert {"app0-web@.service.d/10-memory.conf", "app1-web@.service.d/10-memory.conf"} <= set(paths)


@pytest.mark.parametrize(
    ("name", "limit", "used", "expected", "warnings"),
    [
        ("shop-web", 900, 500, [2000, 1000, 500], 0),
        ("shop-web", 900, 501, [2000, 1000, 900], 1),
        ("shop-web", 400, 800, [2000, 1000, 500], 0),
        ("shop", 1500, 1200, [2000, 1500, 500], 1),
        ("*", 3000, 2500, [2000, 1000, 500], 1),
    ],
)
def test_only_the_ceiling_is_lowered_below_a_peak(name, limit, used, expected, warnings):
    wanted = {"ceiling": 2000, "application": 1000, "derived": {"shop-web": 500}, "explicit": {}}
    plan = memory_plan(
        wanted, "shop", {name: {"limit": limit, "peak": used, "outside": {}, "pinned_limit": None}}
    )
    written = [file["content"].split()[-1] for file in plan["files"] if "content" in file]
    assert (written, len(plan["warnings"])) == ([f"MemoryMax={size}M" for size in expected], warnings)
