"""Which logins are accepted and refused. Needs disposable hosts."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import testinfra.host

from tests.scenario import converge, wait_until

testinfra_hosts = ["ansible://base1"]
state = Path(os.environ["BULKHEAD_STATE"])
OTHER_KEYS = 5


def ssh(
    user: str, *command: str, node: str = "base1", config: Path = state / "ssh_config"
) -> subprocess.CompletedProcess[str]:
    options = ["-F", str(config), "-l", user, "-o", "BatchMode=yes", "-o", "ControlPath=none"]
    return subprocess.run(["ssh", *options, node, *command], capture_output=True, text=True, timeout=30)


def test_an_operator_logs_in_and_has_sudo() -> None:
    assert ssh("ada", "sudo", "-n", "id", "-u").stdout.strip() == "0"


def test_an_operator_without_sudo_has_none() -> None:
    assert ssh("grace", "id", "-un").stdout.strip() == "grace"
    assert ssh("grace", "sudo", "-n", "id", "-u").returncode != 0


def test_former_operator_cannot_log_in() -> None:
    refused = ssh("former", "true")
    assert refused.returncode == 255
    assert "Permission denied" in refused.stderr


def test_converge_keeps_the_access_that_it_uses(tmp_path: Path) -> None:
    def converge_as_ada(*keys: str, **variables: object) -> subprocess.CompletedProcess[str]:
        variables |= {
            "ansible_user": "ada",
            "base_operators": [{"name": "ada", "keys": keys}] if keys else [],
        }
        return converge("base", "--limit=base2", "--extra-vars", json.dumps(variables))

    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "other"], check=True)
    own, other = (state / "ssh_key.pub").read_text(), (tmp_path / "other.pub").read_text()
    assert converge_as_ada(own, other).returncode == 0
    for loss, result in {
        "its key SHA256:": converge_as_ada(other),
        "sudo": converge_as_ada(base_former_operators=[]),
        "its account": converge_as_ada(own, base_former_operators=["ada"]),
    }.items():
        assert result.returncode != 0
        assert f"ada would lose {loss}" in " ".join(result.stdout.split())
    assert converge_as_ada(own).returncode == 0
    assert ssh("ada", "sudo cat .ssh/authorized_keys", node="base2").stdout == own


def test_root_cannot_log_in_even_with_an_authorized_key(host: testinfra.host.Host) -> None:
    host.check_output("install -D -m 0600 /home/bulkhead/.ssh/authorized_keys /root/.ssh/authorized_keys")
    try:
        assert ssh("root", "true").returncode == 255
    finally:
        host.check_output("rm -r /root/.ssh")


def test_unknown_host_key_is_refused(tmp_path: Path) -> None:
    (tmp_path / "known_hosts").touch()
    config = tmp_path / "ssh_config"
    trusted = str(state / "known_hosts")
    config.write_text((state / "ssh_config").read_text().replace(trusted, str(tmp_path / "known_hosts")))
    refused = ssh("ada", "true", config=config)
    assert refused.returncode == 255
    assert "Host key verification failed" in refused.stderr


def test_sysctl_file_is_written_when_proc_sys_is_read_only(host: testinfra.host.Host) -> None:
    # In a container /proc/sys is read-only. The role must not fail, and still writes the file for later.
    assert "net.core.somaxconn = 4096" in host.file("/etc/sysctl.d/60-bulkhead.conf").content_string


@pytest.fixture
def agent(tmp_path: Path) -> Iterator[dict[str, str]]:
    """The environment of an SSH agent whose last key is the right one."""
    socket = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL) as process:
        try:
            environment = {**os.environ, "SSH_AUTH_SOCK": str(socket)}
            keys = [tmp_path / f"other{number}" for number in range(OTHER_KEYS)]
            for key in keys:
                subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
            wait_until(socket.exists, 10, "the agent listens", poll_seconds=0.05)
            subprocess.run(["ssh-add", "-q", *keys, state / "ssh_key"], env=environment, check=True)
            yield environment
        finally:
            process.terminate()


def with_agent(agent: dict[str, str], user: str) -> subprocess.CompletedProcess[str]:
    """Logs in with every key of the agent, as ssh does if ~/.ssh/config has no entry for the host."""
    options = [f"-o{option}" for option in ("BatchMode=yes", "ControlPath=none", "StrictHostKeyChecking=yes")]
    known = f"-oUserKnownHostsFile={state}/known_hosts"
    command = ["ssh", "-F", "none", *options, known, "-l", user, "198.18.10.11", "true"]
    return subprocess.run(command, env=agent, capture_output=True, text=True, timeout=30, check=False)


def test_an_agents_sixth_key_is_tried(agent: dict[str, str]) -> None:
    result = with_agent(agent, "ada")
    assert result.returncode == 0, result.stderr


def test_failed_logins_do_not_lock_out_other_users_of_the_same_address(agent: dict[str, str]) -> None:
    """To the host, all users behind one address look like the same client."""
    for _ in range(5):
        assert with_agent(agent, "former").returncode == 255
    assert ssh("ada", "true").returncode == 0
