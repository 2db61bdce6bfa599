"""The lab's network does not depend on any host."""

import json
import os
import signal
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
STATE = os.environ["BULKHEAD_STATE"]


def podman(*arguments: str) -> str:
    result = subprocess.run(["podman", *arguments], capture_output=True, text=True, timeout=60, check=True)
    return result.stdout.strip()


def test_bridge_keeps_its_mac_address_when_a_host_dies() -> None:
    """Tries every host, because any of them may have the bridge port with the lowest address."""
    (network,) = json.loads(
        podman("network", "ls", "--filter", f"label=bulkhead.state={STATE}", "--format", "json")
    )
    file = Path("/sys/class/net", network["network_interface"], "address")
    address = file.read_text()
    nodes = json.loads(podman("ps", "--filter", f"label=bulkhead.state={STATE}", "--format", "json"))
    assert len(nodes) > 1  # the bridge would disappear with its last port
    for node in nodes:
        podman("kill", node["Id"])
        try:
            assert file.read_text() == address
        finally:
            podman("start", node["Id"])
        (at,) = json.loads(podman("inspect", node["Id"]))[0]["NetworkSettings"]["Networks"].values()
        subprocess.run([ROOT / "lab/wait-for-ssh", f"{node['Names'][0]}={at['IPAddress']}"], check=True)
        assert file.read_text() == address


def test_lab_has_no_route_while_every_host_is_dead() -> None:
    """The default route would take requests for the lab off this machine."""
    hosts = podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}").split()
    address = podman("inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", hosts[0])
    podman("stop", "--time=0", *hosts)
    try:
        route = subprocess.run(["ip", "route", "get", address], capture_output=True, text=True, check=False)
    finally:
        subprocess.run(["ansible-playbook", ROOT / "lab/create.yml"], cwd=ROOT, check=True)
    assert "No route to host" in route.stderr, route.stdout


def test_containers_of_a_deleted_checkout_are_removed() -> None:
    """Simulates a test run that was killed with all its processes: podman still has its containers."""
    own = podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}")
    gone = "label=bulkhead.state=/nowhere/.molecule/base"
    podman("create", f"--{gone}", "--name=bulkhead-base-left", "localhost/bulkhead-node:latest", "true")
    result = subprocess.run(
        ["ansible-playbook", ROOT / "lab/create.yml"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert podman("ps", "--all", "--quiet", "--filter", gone) == ""
    assert podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}") == own


def test_new_network_can_use_addresses_that_podman_leaked(tmp_path) -> None:
    make = [ROOT / "lab/make-network", "bulkhead-leak", "198.18.250.0/24", tmp_path]
    node = ["--ip=198.18.250.11", "localhost/bulkhead-node:latest"]

    first = subprocess.check_output(make, text=True).strip()
    old = podman("run", "--detach", f"--network={first}", *node, "sleep", "60")
    # Without its monitor and its network's file, podman removes the container but cannot disconnect it.
    os.kill(int(podman("inspect", "--format={{.State.ConmonPid}}", old)), signal.SIGKILL)
    subprocess.run(
        ["podman", f"--network-config-dir={tmp_path}", "rm", "--force", "--time=0", old], check=False
    )
    podman("network", "rm", first)
    assert subprocess.check_output(["ip", "-oneline", "address", "show", "to", make[2]])

    second = subprocess.check_output(make, text=True).strip()
    try:
        podman("run", "--rm", f"--network={second}", *node, "true")
    finally:
        podman("network", "rm", "--force", second)
