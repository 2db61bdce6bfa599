"""The weekly security update of nginx and the request queue."""

import subprocess

import pytest
from releases import Cluster

from bulkhead.config.places import FILES
from tests.proxy_updates import OUTDATE, UPDATE, VERSION
from tests.scenario import wait_until

testinfra_hosts = ["local://"]


@pytest.mark.usefixtures("serving")
def test_update_replaces_nginx_and_fails_no_request(cluster: Cluster) -> None:
    def node(command: str) -> str:
        return cluster.node(command).stdout.strip()

    def buffer(name: str) -> str:
        return node(f"systemctl show --value --property={name} request-buffer")

    role = ["--module-name=include_role", "--args=name=base tasks_from=proxy_update.yml"]
    enabled = '--extra-vars={"base_unattended_security_updates": true}'
    command = ["ansible", "app1", *role, enabled]
    # Ansible refuses pytest's non-blocking stderr.
    subprocess.run(command, cwd=FILES, stdin=subprocess.DEVNULL, capture_output=True, check=True)
    node(OUTDATE)
    old, invocation = buffer("MainPID"), buffer("InvocationID")

    with cluster.load() as seen:
        node(UPDATE)
        wait_until(
            lambda: not node(f"ls -d /proc/{old} 2>/dev/null || true"), 60, "the old master has exited"
        )
        node("systemctl reload request-buffer")

    assert seen.failures == []
    assert buffer("MainPID") not in (old, "0")
    assert (buffer("InvocationID"), buffer("ActiveState")) == (invocation, "active")
    assert not [name for name in ("nginx", "haproxy") if node(VERSION + name).endswith("~")]
    assert "request-queue.service runs the installed haproxy" in node("journalctl -u bulkhead-proxy-update")
    assert node("systemctl is-active nginx haproxy || true").split() == ["inactive", "inactive"]
