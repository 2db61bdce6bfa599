"""The lab's network does not depend on any node."""

import json
import os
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
    (network,) = json.loads(
        podman("network", "ls", "--filter", f"label=bulkhead.state={STATE}", "--format", "json")
    )
    own = podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}")
    gone = "label=bulkhead.state=/nowhere/.molecule/base"
    podman("create", f"--{gone}", f"--name={network['name']}-left", "localhost/bulkhead-node:latest", "true")
    done = subprocess.run(
        ["ansible-playbook", ROOT / "lab/create.yml"], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert podman("ps", "--all", "--quiet", "--filter", gone) == ""
    assert podman("ps", "--quiet", "--filter", f"label=bulkhead.state={STATE}") == own
