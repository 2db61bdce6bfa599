"""Sizes of pools and queues that a description leaves out: they fit their hosts, whatever the hosts are."""

import pytest
import yaml

from bulkhead.config.capacity.sizes import SYSTEM_MEGABYTES, HostCapacity, nodes_of, once, twice
from bulkhead.config.description.application import parse
from bulkhead.config.shape import connection_limit
from tests.unit.config.test_application import QUEUE, SSH_POOL, TEN_LINES

SHOP = yaml.safe_load(TEN_LINES)


def on(*nodes, **more):
    application, problems = parse({**SHOP, **more}, nodes=lambda: frozenset(nodes))
    assert problems == []
    return application


def pool(application):
    web = application.http_pools["web"]
    return web.workers, web.threads, web.memory_megabytes


def test_a_pool_fits_a_small_a_medium_and_a_large_host():
    assert pool(on(HostCapacity(1024, True, False))) == (2, 4, 384)
    assert pool(on(HostCapacity(4096, True, False))) == (2, 4, 1920)
    assert pool(on(HostCapacity(16384, True, False))) == (8, 4, 8064)


def test_pool_has_a_default_size_without_known_hosts():
    assert pool(on()) == (2, 4, 384)
    assert nodes_of({"app1": "{{ memory }}", "app2": None}, ["app1", "app2"], []) == frozenset()


def test_the_smallest_host_decides():
    assert pool(on(HostCapacity(16384, True, False), HostCapacity(1024, True, False))) == (2, 4, 384)


def test_configured_sizes_are_kept():
    web = {"workers": 5, "memory_megabytes": 700}
    assert pool(on(HostCapacity(1024, True, False), pools={"web": web})) == (5, 4, 700)
    assert pool(on(HostCapacity(16384, True, False), pools={"web": {"memory_megabytes": 200}})) == (1, 4, 200)


@pytest.mark.parametrize("megabytes", [3072, 8192, 65536])
@pytest.mark.parametrize(
    "more",
    [
        {"queues": {"default": None}, "celery": "shop:app"},
        {"queues": {"default": None, "slow": QUEUE}, "celery": "shop:app", "beat": ["beat"]},
        {"pools": {"web": None, "api": {"routes": [{"path": "/api/"}]}}},
        {"pools": {"web": None, "ssh": SSH_POOL}},
        {"processes": {"events": {"command": ["events"], "copies": 2}}},
        {"timers": {"clean": {"command": ["clean"], "every_seconds": 60}}},
    ],
)
def test_two_releases_fit_a_host_that_runs_everything(megabytes, more):
    node = HostCapacity(megabytes, True, True)
    described = on(node, **more).model_dump()
    needed = 2 * sum(twice(described, node).values()) + sum(once(described, node).values())
    assert needed + SYSTEM_MEGABYTES <= megabytes


def test_connection_limit_grows_with_the_pools():
    assert connection_limit(100, 1024) == 150
    assert connection_limit(280, 4096) == 300
    assert connection_limit(280, 1024) == 150  # preflight explains it


@pytest.mark.parametrize(("megabytes", "limit"), [(3800, 150), (7900, 400), (8192, 400), (65536, 1600)])
def test_connection_limit_has_room_for_more_applications(megabytes, limit):
    assert connection_limit(50, megabytes) == connection_limit(limit - 8, megabytes) == limit
