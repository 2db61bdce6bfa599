"""The lab's network does not depend on any node."""

import json
import os
import signal
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
STATE = os.environ["BULKHEAD_STATE"]


def podman(*words: str) -> str:
    done = subprocess.run(["podman", *words], capture_output=True, text=True, timeout=60, check=True)
    return done.stdout.strip()


def test_this_machine_keeps_its_address_when_a_node_dies() -> None:
    """Tries every node, because any of them may have the bridge port with the lowest address."""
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


def test_what_an_earlier_checkout_left_is_removed_and_its_names_are_free() -> None:
    """Simulates a test run that was killed with all its processes: podman still has its nodes."""
    own = podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}")
    gone = "label=bulkhead.state=/nowhere/.molecule/base"
    podman("create", f"--{gone}", "--name=bulkhead-base-left", "localhost/bulkhead-node:latest", "true")
    done = subprocess.run(
        ["ansible-playbook", ROOT / "lab/create.yml"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert podman("ps", "--all", "--quiet", "--filter", gone) == ""
    assert podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}") == own


def test_a_new_network_has_the_addresses_that_podman_did_not_release(tmp_path) -> None:
    make = [ROOT / "lab/make-network", "bulkhead-leak", "198.18.250.0/24", tmp_path]
    node = ["--ip=198.18.250.11", "localhost/bulkhead-node:latest"]

    first = subprocess.check_output(make, text=True).strip()
    old = podman("run", "--detach", f"--network={first}", *node, "sleep", "60")
    # Without its monitor and its network's file, podman removes the node but cannot disconnect it.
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
