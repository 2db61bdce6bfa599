"""Package installation, also after an interruption. prepare.yml removed a package of the lab's image."""

import json
import os
import signal
import subprocess

import pytest
import testinfra

from bulkhead.config.places import FILES
from tests.lab_operator import container, on, run
from tests.scenario import wait_until

HOST, ADDRESS = "base2", "198.18.10.12"
POLICY = "/usr/sbin/policy-rc.d"
SERVICES = "etcd patroni rabbitmq-server epmd epmd.socket nginx haproxy"


def test_missing_package_is_installed(host: testinfra.host.Host) -> None:
    assert host.package("curl").is_installed


@pytest.fixture
def playbook(tmp_path, monkeypatch):
    """Returns the command that installs the packages of these tiers on HOST."""
    file = tmp_path / "tiers.yml"

    def command(*tiers: str) -> list[str]:
        file.write_text(json.dumps({tier: {"hosts": {HOST: None}} for tier in tiers}))
        monkeypatch.setenv("ANSIBLE_INVENTORY", f"{os.environ['ANSIBLE_INVENTORY']},{file}")
        return ["ansible-playbook", str(FILES / "playbooks/packages.yml")]

    return command


def wait_for_dpkg(step: str) -> None:
    on(HOST, f"timeout 300 sh -c 'until grep -q \"{step}\" /var/log/dpkg.log; do sleep 0.1; done'")


def power_cycle() -> None:
    run("podman", "kill", container(HOST))
    run("podman", "start", container(HOST))
    run("lab/wait-for-ssh", f"{HOST}={ADDRESS}")


def assert_no_service_runs() -> None:
    assert set(on(HOST, f"systemctl is-active {SERVICES} || true").split()) == {"inactive"}
    assert "enabled" not in on(HOST, f"systemctl is-enabled {SERVICES} || true").split()
    assert not on(HOST, "pgrep postgres || true").strip()


def test_installation_outlives_the_controller_and_restores_the_hosts_policy(playbook) -> None:
    on(HOST, f"echo 'exit 0 # own' >{POLICY}; chmod 755 {POLICY}")
    with subprocess.Popen(playbook("brokers"), stdin=subprocess.DEVNULL, start_new_session=True) as process:
        wait_for_dpkg(" install erlang-base")
        os.killpg(process.pid, signal.SIGKILL)
    wait_until(lambda: "# own" in on(HOST, f"cat {POLICY} || true"), 300, "apt has finished")
    assert on(HOST, "dpkg-query --show --showformat='${Status}' rabbitmq-server") == "install ok installed"
    on(HOST, f"rm {POLICY}")
    assert_no_service_runs()


def test_power_failures_start_no_service_and_the_next_run_recovers(playbook) -> None:
    command = playbook("databases", "brokers", "app_servers")
    for step in ("half-installed libllvm", "half-configured postgresql-17"):
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as process:
            wait_for_dpkg(step)
            power_cycle()
            os.killpg(process.pid, signal.SIGKILL)
        assert on(HOST, "dpkg --audit || true").strip()
        assert_no_service_runs()
        on(HOST, f"{POLICY} ssh restart")  # security updates may still restart services
    run(*command)
    assert not on(HOST, f"dpkg --audit; ls {POLICY}* 2>/dev/null || true").strip()
    power_cycle()
    assert_no_service_runs()
    assert "changed=0" in run(*command)
