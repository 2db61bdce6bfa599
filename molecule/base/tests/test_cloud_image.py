"""The role keeps or tolerates the settings that come from a cloud image and its owner."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import pytest
import testinfra.host
from test_operators import ssh

from bulkhead.operations.skeleton.containers import Nodes

ROOT = Path(__file__).resolve().parents[3]
STATE = Path(os.environ["BULKHEAD_STATE"])
ADDRESSES = {"base1": "198.18.10.11", "base2": "198.18.10.12"}


def test_names_survive_a_reboot_with_cloud_init(host: testinfra.host.Host) -> None:
    """cloud-init rewrites /etc/hosts at each boot, with 127.0.1.1 for the host's own name."""
    Nodes("bulkhead-base").restart("base1")
    subprocess.run([ROOT / "lab/wait-for-ssh", f"base1={ADDRESSES['base1']}"], check=True)
    output = ssh("ada", "cat /run/cloud-init/result.json; getent ahostsv4 base1 base2; cat /etc/hosts").stdout
    assert "manage_etc_hosts" in output, f"cloud-init did not write the file: {output}"
    addresses = {line.split()[2]: line.split()[0] for line in output.splitlines() if " STREAM base" in line}
    assert addresses == ADDRESSES, output


@pytest.mark.parametrize(
    "command", ["systemctl restart systemd-networkd", "networkctl reload", "networkctl reconfigure eth0"]
)
def test_host_stays_reachable_when_networkd_reconfigures(command: str) -> None:
    result = ssh("ada", f"sudo {command} && networkctl --json=short status eth0")
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout)["NetworkFile"], "networkd does not manage the interface"
    assert ssh("ada", "exec 3<>/dev/tcp/127.0.0.1/22").returncode == 0, "loopback"


def test_existing_time_daemon_is_kept() -> None:
    """prepare.yml gave base2 chrony, which systemd-timesyncd would replace."""
    installed = "dpkg-query --show --showformat='${Package} ${db:Status-Status}\\n' chrony systemd-timesyncd"
    lines = ssh("ada", installed, node="base2").stdout.splitlines()
    assert "chrony installed" in lines
    assert "systemd-timesyncd installed" not in lines
    assert "systemd-timesyncd installed" in ssh("ada", installed).stdout
