"""The steps of a deploy on one host, and what it does when the deploy falls silent."""

import json
import shlex
import subprocess
from collections.abc import Iterator

import pytest
from releases import PROGRAM, Cluster

from bulkhead.operations.releases.manifest import Release
from tests.scenario import only_long, wait_until

testinfra_hosts = ["local://"]
DROP_INS = "/etc/systemd/system/bulkhead-rollout.timer.d"


def wait_settled(cluster: Cluster, release: Release) -> None:
    wait_until(lambda: cluster.listing()["rollout"] is None, 240, "the host has ended the switch")
    cluster.node("flock /run/lock/bulkhead-release.lock true")
    for pool in cluster.listing()["pools"].values():
        assert pool == {"running": {release.id: "active/running"}, "enabled": [release.id]}
    assert cluster.serving() == release.id


@pytest.fixture
def abandoned(cluster: Cluster, serving: Release, second: Release) -> Iterator[None]:
    """The second release serves, and the lease is short once it starts again."""
    cluster.program(f"start {second.id} --fallback {serving.id}")
    cluster.program(f"flip {second.id}")
    assert cluster.serving() == second.id
    cluster.node(
        f"mkdir -p {DROP_INS}; printf '[Timer]\\nOnActiveSec=\\nOnActiveSec=5\\n' > {DROP_INS}/short.conf"
    )
    yield
    cluster.node(f"rm -r {DROP_INS}; systemctl daemon-reload")


@pytest.mark.usefixtures("abandoned")
def test_expired_lease_reverts_without_a_start_or_a_lost_request(cluster: Cluster, serving: Release) -> None:
    before = cluster.pids("web", serving.id)
    with cluster.load() as seen:
        cluster.node(f"systemctl daemon-reload; {PROGRAM} lease renew")
        wait_settled(cluster, serving)
    assert seen.failures == []
    assert cluster.pids("web", serving.id) == before


@only_long
@pytest.mark.usefixtures("abandoned")
def test_lease_expires_after_a_reboot(cluster: Cluster, serving: Release) -> None:
    name = f"{cluster.inventory.variables['lab_name']}-app1"
    subprocess.run(["podman", "restart", "--time", "20", name], check=True, capture_output=True)
    cluster.connections.close()
    cluster.wait_ssh()
    cluster.wait_serving(serving.id, seconds=240)
    wait_settled(cluster, serving)


def test_settings_are_reverted_after_the_pools_have_restarted(cluster: Cluster, serving: Release) -> None:
    def greeting() -> str:
        return cluster.get("/environment?name=GREETING").stdout.splitlines()[-1]

    before = greeting()
    staged = {"values": {"EXAMPLE_READY": "yes", "GREETING": "staged"}, "secrets": {}, "aliases": {}}
    cluster.node(f"echo {shlex.quote(json.dumps(staged))} | {PROGRAM} configure {serving.id}")
    with cluster.load() as seen:
        cluster.program(f"start {serving.id} --fallback {serving.id}")
        assert greeting() == before
        for step in ("flip", "stop-old"):
            cluster.program(f"{step} {serving.id}")
            assert greeting() == "staged"
        cluster.program("revert")
    assert (greeting(), seen.failures, set(seen.releases)) == (before, [], {serving.id})
    wait_settled(cluster, serving)
