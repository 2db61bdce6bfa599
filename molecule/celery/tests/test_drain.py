"""A drained worker host stays drained, whatever would start its workers, until it is undrained."""

import uuid
from collections.abc import Iterator

import pytest
from workers import Cluster, wait_until

from bulkhead.config.inventory import Host
from bulkhead.operations.releases.manifest import Release
from tests.scenario import only_long

testinfra_hosts = ["local://"]
pytestmark = only_long  # the scenario `cluster` drains a worker host under load


@pytest.fixture
def drained(cluster: Cluster, working: Release) -> Iterator[Host]:
    host = cluster.workers[1]
    assert cluster.listing(host)["current"] == working.id
    output = cluster.program(host, "drain --by ann@desk").stdout
    assert output.count("finished its work") == 3, output
    yield host
    cluster.program(host, "undrain")
    cluster.program(host, f"switch {working.id}")


def runs(cluster: Cluster, host: Host) -> set[str]:
    """The releases that the host's queue workers and scheduler run."""
    listing = cluster.listing(host)
    services = (*listing["queues"].values(), *listing["beat"].values())
    return {release for service in services for release in service["running"]}


def test_drain_survives_a_reboot_a_converge_and_a_deploy(
    cluster: Cluster, drained: Host, second: Release
) -> None:
    mark = cluster.listing(drained)["drained"]
    assert mark["by"] == "ann@desk"
    cluster.nodes.restart(drained.name)
    cluster.wait_reachable(drained)
    cluster.node(drained, "systemctl is-system-running --wait", check=False)
    assert runs(cluster, drained) == set()
    assert cluster.program(drained, "ensure").stdout == "unchanged\n"
    cluster.program(drained, "reload")
    cluster.program(drained, f"switch {second.id}")
    assert runs(cluster, drained) == set()
    listing = cluster.listing(drained)
    assert listing["current"] == second.id
    assert listing["drained"] == mark
    # Every instance that would start at boot belongs to the new release.
    assert {tuple(service["enabled"]) for service in listing["queues"].values()} == {(second.id,)}


def test_undrain_starts_the_release_that_was_deployed_meanwhile(
    cluster: Cluster, drained: Host, second: Release
) -> None:
    cluster.program(drained, f"switch {second.id}")
    output = cluster.program(drained, "undrain").stdout
    assert output.endswith(f"undrained, on {second.id}\n")
    assert runs(cluster, drained) == {second.id}
    for queue in ("default", "hasty"):
        status = cluster.status_text(drained, f"queue-{queue}", second)
        assert status.startswith(f"consumes {queue}"), status


def test_other_host_schedules_and_runs_jobs_during_a_drain(cluster: Cluster, drained: Host) -> None:
    other = cluster.workers[0]
    wait_until(lambda: cluster.holder() == other.name, f"{other.name} schedules instead of {drained.name}")
    prefix = f"while drained {uuid.uuid4().hex[:8]}"
    cluster.make_jobs(prefix, "--number 4", other)
    cluster.wait_done(prefix, 4)
