"""Pools without `memory_megabytes` grow into the applications' ceiling, which contains a leak."""

import copy
import json
from collections.abc import Iterator

import pytest
from releases import Cluster

from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.manifest import Release
from bulkhead.status.facts import probe_hosts
from bulkhead.status.host_facts import MemoryUse
from tests.scenario import converge

testinfra_hosts = ["local://"]

# The host's memory, and what follows for three pools.
HOST, CEILING, LIMIT = 1792, 1536, 768
SLICE = "system-applications-example.slice"


def converge_derived(cluster: Cluster, *options: str, megabytes: int = HOST) -> str:
    application = copy.deepcopy(cluster.inventory.variables["application"])
    for pool in application["pools"].values():
        del pool["memory_megabytes"]
    variables = json.dumps({"application": application, "node_memory_megabytes": megabytes})
    result = converge("gunicorn", "--limit", "app1", "--extra-vars", variables, *options)
    assert result.returncode == 0, result.stdout + result.stderr
    return " ".join((result.stdout + result.stderr).split())


def cgroup(cluster: Cluster, unit: str) -> str:
    return cluster.node(f"systemctl show --value --property=ControlGroup {unit}").stdout.strip()


def kernel_limit(cluster: Cluster, unit: str) -> int:
    path = cgroup(cluster, unit)
    command = f"cd /sys/fs/cgroup; cat '.{path}/memory.max' || cat 'memory{path}/memory.limit_in_bytes'"
    return int(cluster.node(command).stdout) // 2**20


def status(cluster: Cluster) -> dict[str, MemoryUse]:
    nodes = probe_hosts(cluster.inventory, cluster.connections, [cluster.app], patient=True)
    return {row.name: row for row in nodes["app1"].memory}


@pytest.fixture(scope="module", autouse=True)
def derived(cluster: Cluster) -> Iterator[None]:
    cluster.node("systemctl stop bulkhead-memory; rm -f /var/lib/bulkhead-memory/history.json")
    converge_derived(cluster)
    yield
    assert converge("gunicorn", "--limit", "app1").returncode == 0
    # An explicit limit applies whatever the peak.
    assert kernel_limit(cluster, f"example-web@{cluster.listing()['current']}") == 256


def test_converge_keeps_a_limit_for_a_peak_but_not_for_page_cache(cluster: Cluster, serving: Release) -> None:
    converge_derived(cluster, megabytes=HOST + 256)
    assert "allocated" in cluster.get(f"/allocate?megabytes={LIMIT + 32}").stdout
    assert "cached" in cluster.ask(f"/api/cache?megabytes={LIMIT + 32}", 8002).stdout
    web = status(cluster)["example-web"]
    assert web.used_megabytes < 256 < LIMIT < web.peak_megabytes

    for options, changes, api in ((["--check"], True, LIMIT + 256), ([], True, LIMIT), ([], False, LIMIT)):
        output = converge_derived(cluster, *options)
        assert "example-web keeps" in output
        assert "example-api keeps" not in output
        assert ("changed=0" not in output) == changes
        assert kernel_limit(cluster, f"example-web@{serving.id}") == LIMIT + 256
        assert kernel_limit(cluster, f"example-api@{serving.id}") == api


def test_deploy_replaces_a_release_that_has_leaked(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    leaked = kernel_limit(cluster, f"example-web@{serving.id}") - 128
    assert "allocated" in cluster.get(f"/allocate?leak=1&megabytes={leaked}").stdout
    before = status(cluster)
    assert before["example-web"].used_megabytes > leaked
    with cluster.load() as load:
        cluster.program(f"migrate {second.id} example:application")
        cluster.program(f"switch {second.id}")
        cluster.wait_serving(second.id)
    assert load.failures == []
    after = status(cluster)
    assert after["*"].kills == before["*"].kills
    assert after["example-web"].used_megabytes < 256


def test_leak_during_a_deploy_stops_at_the_ceiling(cluster: Cluster, serving: Release) -> None:
    leaking = cluster.release("leaking", leaks="")
    workers, kills = cluster.pids("web", serving.id), status(cluster)["*"].kills + 6
    assert kernel_limit(cluster, "system-applications.slice") == CEILING
    with cluster.load() as load:
        try:
            units = " ".join(f"example-{pool}@{leaking.id}" for pool in cluster.listing()["pools"])
            cluster.node(f"systemctl start --no-block {units}")
            poll_until(
                lambda: status(cluster)["*"].kills, lambda now: now > kills, seconds=120, poll_seconds=2
            )
        finally:
            cluster.program(f"switch {serving.id}")
    assert load.failures == []
    assert cluster.pids("web", serving.id) == workers
    total = status(cluster)["*"]  # the history outlasts the units
    assert total.kills >= kills
    assert LIMIT < total.peak_megabytes <= CEILING


@pytest.mark.usefixtures("serving")
def test_command_is_killed_at_the_ceiling(cluster: Cluster) -> None:
    assert SLICE in cluster.program("run cat /proc/self/cgroup").stdout
    assert cluster.program("run echo '$HOME %i'").stdout == "$HOME %i\n"
    with cluster.load() as load:
        result = cluster.program(f"run python -c 'b\"x\" * {CEILING * 2**20}'", check=False)
    assert (result.code, load.failures) == (-9 % 256, [])


def test_instance_outside_the_ceiling_keeps_its_limit_until_it_is_replaced(
    cluster: Cluster, serving: Release, second: Release
) -> None:
    unit, template = f"example-web@{second.id}", "/etc/systemd/system/example-web@.service"
    # The unit as 0.4.0 wrote it.
    cluster.node(f"rm -r {template}.d; sed -i /^Slice=/d {template}; systemctl daemon-reload")
    cluster.program(f"switch {second.id}")
    workers = cluster.pids("web", second.id)
    converge_derived(cluster)
    assert "changed=0" in converge_derived(cluster)
    assert (cluster.pids("web", second.id), kernel_limit(cluster, unit)) == (workers, 256)
    web = status(cluster)["example-web"]
    assert (web.outside_ceiling, web.limit_megabytes) == (True, 256)

    for release in (serving, second):  # a deploy, and a rollback
        cluster.program(f"switch {release.id}")
        assert SLICE in cgroup(cluster, f"example-web@{release.id}")
        assert kernel_limit(cluster, f"example-web@{release.id}") == LIMIT
