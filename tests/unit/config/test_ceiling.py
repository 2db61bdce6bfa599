"""The applications' memory limits, and what a converge does about observed peaks."""

import itertools

import pytest

from bulkhead.config.capacity.ceiling import limits
from bulkhead.config.capacity.memory import APPLICATION, divide, for_application
from bulkhead.config.capacity.sizes import HostCapacity, peak
from bulkhead.config.description.defaults import beside, completed
from plugins.filter.memory import memory_plan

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
    ("megabytes", "fields", "web"), [(3800, [{}], 800), (3800, [JOBS], 768), (8192, [JOBS] * 3, 2304)]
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
        needed = sum(peak(own, HostCapacity(megabytes, True, True)) for _, own in applications)
        own = limits(megabytes, TIERS, applications)["app0"]
        assert own["ceiling"] == divide(megabytes, TIERS, {APPLICATION: needed})[APPLICATION]
        share = applications[0][1]["pools"]["web"]["memory_megabytes"]
        assert share <= (own["derived"] | own["explicit"])["app0-web"] < own["application"] < own["ceiling"]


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
