"""`bulkhead new` on hosts as providers deliver them. Runs first, while the servers are empty."""

import os
import re
import shutil
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest

from bulkhead.projects.new.survey import ADD_USER
from tests.provider_firewall import filtered
from tests.tutorial import SERVERS

STATE = Path(os.environ["BULKHEAD_STATE"])


@pytest.fixture
def ssh(tmp_path: Path) -> Path:
    """An `ssh` that has the lab's key."""
    settings = f"IdentityFile {STATE}/ssh_key\nUserKnownHostsFile {tmp_path}/known_hosts\n"
    (tmp_path / "ssh_config").write_text(settings)
    program = tmp_path / "ssh"
    program.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/ssh_config "$@"\n')
    program.chmod(0o755)
    return program


def refusal(ssh: Path) -> str:
    """The error of `bulkhead new`, which must have created nothing."""
    for server in SERVERS:
        subprocess.run(["podman", "update", "--memory=4g", server], check=True, capture_output=True)
    hosts = ",".join(f"bulkhead@{address}" for address in SERVERS.values())
    process = subprocess.run(
        ["bulkhead", "new", "shop", "--hosts", hosts, "--backups", "none", "--notify", "none", "--yes"],
        cwd=ssh.parent,
        env={"HOME": str(ssh.parent), "PATH": f"{ssh.parent}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=120,
    )
    print(process.stdout, process.stderr)
    assert process.returncode != 0
    assert not (ssh.parent / "shop").exists()
    return process.stderr


def ports_in(error: str) -> set[str]:
    return set(re.findall(r"(?<![\d.])\d{2,5}(?![\d.])", error))


def test_firewall_with_only_the_public_ports(ssh: Path) -> None:
    with ExitStack() as stack:
        for server in SERVERS:
            stack.enter_context(filtered(server, "tcp dport != { 22, 80, 443 } drop"))
        ports = ports_in(refusal(ssh))
    assert ports >= {"2379", "2380", "5432", "8001", "8008", "8432", "9100", "9999"}
    assert not ports & {"22", "2049"}


def test_single_ports_that_are_dropped_or_rejected(ssh: Path) -> None:
    rules = ("tcp dport 2380 drop", "tcp dport 8008 reject with icmp type host-prohibited")
    with filtered("bulkhead-tutorial-server2", *(f"ip saddr 198.18.53.11 {rule}" for rule in rules)):
        error = refusal(ssh)
    assert ports_in(error) == {"2380", "8008"}
    assert re.findall(r"198[\d.]+", error) == ["198.18.53.11", "198.18.53.12"]


def test_command_that_adds_a_user_can_be_repeated(ssh: Path) -> None:
    """On the CA's host, so that the servers stay empty."""
    as_root = ["podman", "exec", "--interactive", "bulkhead-tutorial-ca", "bash", "-c"]
    assert subprocess.run([*as_root, f"rm -rf ~/.ssh; {ADD_USER}"], input=b"").returncode != 0
    key = subprocess.check_output(["ssh-keygen", "-y", "-f", STATE / "ssh_key"])
    subprocess.run([*as_root, "mkdir ~/.ssh && cat >~/.ssh/authorized_keys"], input=key, check=True)
    subprocess.run([*as_root, ADD_USER], input=b"", check=True)
    login = [str(ssh), "-o", "StrictHostKeyChecking=accept-new", "deploy@198.18.53.99"]
    subprocess.run([*login, "sudo -n python3 -c 'import apt'"], check=True)
