"""When each tier can spare a host, and what its hosts give up and take back."""

from contextlib import contextmanager
from dataclasses import replace

import pytest
from cluster_fakes import drained_release, gone
from rollout_fakes import POOLS, Played, nodes

from bulkhead.cluster.valkey import CacheMember
from bulkhead.config.tiers import TIERS
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.operations.skeleton.service import Report, UnitService
from bulkhead.operations.tiers import caches
from bulkhead.operations.tiers.app_servers.service import AppServerService
from bulkhead.operations.tiers.workers.service import WorkerService
from tests.unit.background.test_workers import Cluster as Workers
from tests.unit.background.test_workers import node

pytestmark = pytest.mark.usefixtures("clock")


def report(host):
    return Report(host, lambda _line: None, lambda *_, **__: None)


def app_servers(*hosts):
    cluster = Played(nodes(hosts))
    return cluster, AppServerService(hosts, cluster)


def test_application_server_is_drained_and_put_back():
    cluster, service = app_servers("app1", "app2")
    progress = report("app1")
    service.leave("app1", progress)
    assert cluster.serving() == {"app2"}
    assert progress.claims == {"app_servers": [pool.name for pool in POOLS]}
    service.rejoin("app1", progress)
    assert cluster.serving() == {"app1", "app2"}


def test_server_drained_by_an_operator_counts_as_out_and_stays_drained():
    cluster, service = app_servers("app1", "app2")
    cluster.drained.add("app2")
    with pytest.raises(RefusedError, match="Down or drained: app2"):
        service.check(["app1"])
    service.check(["app2"])
    progress = report("app2")
    service.leave("app2", progress)
    service.rejoin("app2", progress)
    assert cluster.drained == {"app2"}


def test_only_application_server_announces_downtime_and_is_not_drained():
    cluster, service = app_servers("app1")
    assert service.check(["app1"])[0].startswith("Downtime")
    service.leave("app1", report("app1"))
    assert cluster.drained == set()


@pytest.mark.parametrize("other", [gone("worker2"), node("worker2", drained_release())])
def test_last_worker_that_serves_cannot_leave(other):
    cluster = Workers()
    cluster.nodes["worker2"] = other
    with pytest.raises(RefusedError, match="worker1 is the last"):
        WorkerService(cluster.nodes, cluster).require_spare("worker1")


def test_only_workers_that_the_operation_drained_are_started():
    cluster = Workers()
    cluster.nodes["worker2"] = node("worker2", drained_release())
    service = WorkerService(cluster.nodes, cluster)
    for host in ("worker2", "worker1"):
        progress = report(host)
        service.leave(host, progress)
        service.rejoin(host, progress)
    assert cluster.done == ["drain worker1", "undrain worker1"]


class Caches:
    def __init__(self, *, takes_over=True):
        replica = CacheMember(False, "cache1", True, 0, 0, "cache1")
        self.state = {"cache1": replace(replica, is_primary=True), "cache2": replica}
        self.takes_over, self.log = takes_over, []

    def members(self, hosts):
        return {host: self.state[host] for host in hosts if host in self.state}

    @contextmanager
    def requests_held(self):
        self.log.append("hold")
        yield lambda _old, new: self.log.append(f"route to {new}")

    def work(self, host, command, _seconds):
        self.log.append(f"{'stop' if command == caches.STOP else 'start'} {host}")
        if command == caches.STOP:
            self.state = {"cache2": replace(self.state["cache2"], is_primary=self.takes_over)}


def test_cache_primary_goes_last_and_hands_over_while_requests_wait():
    cluster = Caches()
    service = caches.CacheService(cluster.state, cluster)
    assert service.order() == ["cache2", "cache1"]
    for host in service.order():
        service.leave(host, report(host))
    assert cluster.log == ["hold", "stop cache1", "route to cache2"]


def test_cache_primary_starts_again_if_no_replica_takes_over():
    cluster = Caches(takes_over=False)
    with pytest.raises(FailedError, match="No cache replica"):
        caches.CacheService(cluster.state, cluster).leave("cache1", report("cache1"))
    assert cluster.log[-1] == "start cache1"


def test_only_cache_member_with_data_cannot_leave():
    cluster = Caches()
    service = caches.CacheService(cluster.state, cluster)
    del cluster.state["cache2"]
    service.require_spare("cache2")
    with pytest.raises(RefusedError, match="Only cache1"):
        service.require_spare("cache1")


@pytest.mark.parametrize(
    ("size", "down", "spare"), [(3, 0, True), (3, 1, False), (5, 1, True), (5, 2, False)]
)
def test_majority_counts_hosts_that_are_already_down(size, down, spare):
    hosts = [f"witness{number}" for number in range(size)]

    class Machines:
        def work(self, host, *_):
            if host in hosts[1 : down + 1]:
                raise HostError(host, "down")

    service = UnitService(replace(TIERS["witnesses"], units=("witness.service",)), hosts, Machines())
    if spare:
        assert service.check(hosts[:1]) == []
    else:
        with pytest.raises(RefusedError, match="no majority"):
            service.check(hosts[:1])
