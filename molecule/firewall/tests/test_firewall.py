"""The firewall on real hosts: what it admits, how it changes, and that it cannot lock the operator out."""

from __future__ import annotations

import json
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import load
from bulkhead.config.places import project
from bulkhead.operations.tiers.load_balancers.balancers import HAND_OVER
from bulkhead.status import facts
from tests.ports import open_ports, open_ports_command
from tests.scenario import stays, wait_until

HOSTS = {"lb1": "198.18.48.11", "lb2": "198.18.48.12", "app1": "198.18.48.21"}
PUBLIC, PUBLIC6, INTERNAL = "198.18.48.101", "fd00:198:18:48::101", "198.18.48.103"
CONTROLLER = "198.18.48.1"
SSH = {22, 2200}
LISTENING = {*SSH, 80, 443, 2049, 2222, 2379, 5432, 7788, 8001, 8002, 8003, 8080, 8090, 9100, 9998, 9999}
PROGRAM, SAVED = "/usr/local/lib/bulkhead/firewall", "/etc/bulkhead/firewall.nft"
TABLE = "inet bulkhead_firewall"
VARIABLES = yaml.safe_load(
    (Path(__file__).parents[1] / "inventory/group_vars/all/environment.yml").read_text()
)


def run(*command: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        cwd=project(),
        env=os.environ | environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


def on(host: str, command: str) -> str:
    """Runs a command as on the host's console, which no firewall affects."""
    result = run("podman", "exec", f"bulkhead-firewall-{host}", "sh", "-ec", command)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def play(*arguments: str, succeeds: bool = True, **variables: Any) -> str:
    result = run("ansible-playbook", "playbooks/firewall.yml", *arguments, "-e", json.dumps(variables))
    assert (result.returncode == 0) == succeeds, result.stdout + result.stderr
    return result.stdout


def reachable(address: str, *, source: str = "") -> set[int]:
    """The ports that accept a connection from this machine, or from a host."""
    if source:
        return set(json.loads(on(source, open_ports_command(address, LISTENING))))
    return open_ports(address, LISTENING)


def echoes(connection: socket.socket) -> bool:
    connection.sendall(b"ping")
    return connection.recv(4) == b"ping"


def firewall_is_reported_on(host: str) -> bool | None:
    inventory = load()
    with Connections() as connections:
        return facts.probe_hosts(inventory, connections, [inventory.host(host)], patient=True)[host].firewall


def owners(address: str) -> list[str]:
    return [host for host in ("lb1", "lb2") if "eth0" in on(host, f"ip -oneline address show to {address}")]


def owner(address: str) -> str:
    wait_until(lambda: len(owners(address)) == 1, 30, f"one owner of {address}")
    return owners(address)[0]


@pytest.fixture
def restored() -> Iterator[None]:
    yield
    play()


def test_outsider_reaches_only_public_ports() -> None:
    owner(PUBLIC)
    owner(INTERNAL)
    assert reachable(PUBLIC) == {*SSH, 80, 443, 2222}
    assert reachable(INTERNAL) == reachable(HOSTS["lb1"]) == SSH
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}


def test_hosts_reach_only_the_ports_that_they_need() -> None:
    owner(INTERNAL)
    assert reachable(INTERNAL, source="app1") == {*SSH, 5432, 8090}
    assert reachable(HOSTS["lb2"], source="lb1") == {*SSH, 9998}
    assert reachable(HOSTS["app1"], source="lb1") == {*SSH, 8001, 8002, 8080}
    assert reachable(HOSTS["app1"], source="app1") == LISTENING


def test_pair_of_filers_replicates_and_reaches_etcd_and_serves_its_address() -> None:
    database, filer, address = "198.18.48.41", "198.18.48.61", "198.18.48.60"
    on("nfs1", f"ip address replace {address}/32 dev eth0")
    assert reachable(address, source="app1") == {*SSH, 2049, 8090}
    assert reachable(filer, source="nfs2") == {*SSH, 7788}
    assert reachable(database, source="nfs1") == {*SSH, 2379}
    assert reachable(address) == reachable(filer, source="lb1") == SSH


def test_ipv6_is_filtered_too() -> None:
    owner(PUBLIC6)
    assert reachable(PUBLIC6, source="app1") == {*SSH, 80, 443, 2222, 5432, 8090}
    assert reachable("fd00:198:18:48::21", source="lb1") == {*SSH, 8001, 8002, 8080}


def test_vrrp_and_the_witness_pass() -> None:
    for host in HOSTS:
        on(host, f"{PROGRAM} load")  # resets the counter
    before = {address: [owner(address)] for address in (PUBLIC, PUBLIC6)}
    stays(lambda: {address: owners(address) for address in before} == before, 4, "the VIPs have one owner")
    for host in HOSTS:
        assert "counter packets 0 " in on(host, f"nft list table {TABLE}"), host


def test_connection_survives_a_hand_over_and_a_reload_of_the_rules() -> None:
    old = owner(PUBLIC)
    new = "lb2" if old == "lb1" else "lb1"
    with socket.create_connection((PUBLIC, 2222), timeout=10) as connection:
        assert echoes(connection)
        try:
            on(new, f"{HAND_OVER} carry {PUBLIC} {HOSTS[old]} 60")
            on(old, f"{HAND_OVER} keep {PUBLIC} 60; {HAND_OVER} hold public 30")
            wait_until(lambda: owners(PUBLIC) == [new], 20, "the VIP has moved")
            for host in (old, new):
                on(host, "systemctl restart bulkhead-firewall")
            assert echoes(connection)
            assert json.loads(on(new, f"{HAND_OVER} tell"))["carried"].keys() == {PUBLIC}
            assert 443 in reachable(PUBLIC)
        finally:
            on(old, f"{HAND_OVER} unhold public; {HAND_OVER} drop {PUBLIC}")
            on(new, f"{HAND_OVER} end {PUBLIC}")


def test_rules_that_lock_the_operator_out_are_reverted() -> None:
    saved = on("app1", f"cat {SAVED}")
    output = play("--limit", "app1", succeeds=False, firewall_ssh_sources=["192.0.2.0/24"])
    assert "were reverted" in " ".join(output.split())
    assert on("app1", f"{PROGRAM} check && cat {SAVED}") == saved
    assert 22 in reachable(HOSTS["app1"])


def test_host_reverts_by_itself_if_the_controller_is_gone() -> None:
    on("app1", f"grep -v SSH {SAVED} | {PROGRAM} try 8")
    assert not open_ports(HOSTS["app1"], [22])
    wait_until(lambda: open_ports(HOSTS["app1"], [22]), 30, "SSH works again")
    assert "reverted before" in on("app1", f"! {PROGRAM} confirm 2>&1")
    on("app1", f"{PROGRAM} check")


@pytest.mark.usefixtures("restored")
def test_ssh_can_be_limited_to_the_operators() -> None:
    play("--limit", "app1", firewall_ssh_sources=[CONTROLLER])
    address = "198.18.48.77"  # not in the inventory
    on("lb1", f"ip address add {address}/32 dev eth0; ip route add {HOSTS['app1']} dev eth0 src {address}")
    try:
        assert reachable(HOSTS["app1"], source="lb1") == {8080}
    finally:
        on("lb1", f"ip route delete {HOSTS['app1']}; ip address delete {address}/32 dev eth0")
    assert reachable(HOSTS["app1"]) >= SSH
    assert reachable(HOSTS["app1"], source="lb1") >= SSH


def test_reboot_loads_the_confirmed_rules_and_not_those_on_trial() -> None:
    on("app1", f"grep -v SSH {SAVED} | {PROGRAM} try 600")
    assert run("podman", "restart", "bulkhead-firewall-app1").returncode == 0
    wait_until(lambda: open_ports(HOSTS["app1"], SSH) == SSH, 60, "sshd has started")
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}
    on("app1", f"{PROGRAM} check")


def test_nftables_service_does_not_remove_the_rules() -> None:
    for verb in ("start", "reload", "stop"):
        on("app1", f"systemctl {verb} nftables.service; {PROGRAM} check")
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}


@pytest.mark.parametrize(
    ("damage", "is_on"),
    [
        ("nft flush ruleset", False),
        ("systemctl stop bulkhead-firewall", False),
        ("systemctl disable bulkhead-firewall", False),
        (f"nft insert rule {TABLE} input tcp dport 9100 accept", True),
    ],
)
def test_converge_undoes_manual_changes(damage: str, is_on: bool) -> None:
    on("app1", damage)
    assert firewall_is_reported_on("app1") is is_on
    assert "changed=1 " in play("--limit", "app1")
    assert firewall_is_reported_on("app1") is True
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}


def test_dry_run_shows_the_change_and_makes_none() -> None:
    assert "changed=0 " in play("--limit", "app1", "--check")
    output = play("--limit", "app1", "--check", "--diff", firewall_open_ports=[9100])
    added = [line for line in output.splitlines() if line.startswith("+ ")]
    assert added
    assert all("dport 9100" in line for line in added)
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}


@pytest.mark.usefixtures("restored")
def test_disabling_removes_everything_and_enabling_keeps_open_connections() -> None:
    play("--limit", "app1", firewall_enabled=False)
    assert "bulkhead" not in on("app1", "nft list ruleset")
    assert on("app1", "find /etc /usr/local -name '*firewall*' ! -path '*/python/*'") == ""
    assert reachable(HOSTS["app1"]) == LISTENING
    assert firewall_is_reported_on("app1") is False
    assert "changed=0 " in play("--limit", "app1", firewall_enabled=False)
    assert "policy drop" in play("--limit", "app1", "--check", "--diff")
    play(firewall_update_only=True)
    assert reachable(HOSTS["app1"]) == LISTENING

    with socket.create_connection((HOSTS["app1"], 9100), timeout=10) as connection:
        assert echoes(connection)
        play("--limit", "app1")
        assert echoes(connection)
    assert reachable(HOSTS["app1"]) == {*SSH, 8080}


@pytest.mark.usefixtures("restored")
def test_converge_of_one_tier_admits_a_new_host_everywhere_and_drops_a_removed_one(tmp_path: Path) -> None:
    # The new host has this machine's address. Its SSH port is closed, as if it were still booting.
    worker = {"ansible_host": HOSTS["app1"], "ansible_port": 8081, "node_address": CONTROLLER}
    (tmp_path / "hosts.json").write_text(json.dumps({"workers": {"hosts": {"worker1": worker}}}))
    # What this scenario's inventory lacks to pass a converge's check.
    missing = {"builders": {"hosts": {"app1": {}}}, "witnesses": {"hosts": {"db1": {}, "nfs1": {}}}}
    (tmp_path / "missing.json").write_text(json.dumps(missing))
    sources = f"{os.environ['ANSIBLE_INVENTORY']},{tmp_path}/missing.json"
    for inventory, expected in ((f"{sources},{tmp_path}/hosts.json", {*SSH, 5432}), (sources, SSH)):
        result = run("bulkhead", "converge", "caches", ANSIBLE_INVENTORY=inventory)
        assert result.returncode == 0, result.stdout + result.stderr
        assert reachable(HOSTS["lb1"]) == reachable(HOSTS["lb2"]) == expected


def test_port_of_a_removed_pool_closes_only_after_the_load_balancers() -> None:
    application = VARIABLES["application"]
    with_api = application | {
        "pools": application["pools"] | {"api": {"port": 8003, "routes": [{"path": "/api/"}]}}
    }
    play("--limit", "app1", application=with_api)
    play("--limit", "app1")
    assert 8003 in reachable(HOSTS["app1"], source="lb1")
    result = run("ansible-playbook", "playbooks/firewall.yml", "playbooks/retired_pools.yml")
    assert result.returncode == 0, result.stdout
    assert reachable(HOSTS["app1"], source="lb1") == {*SSH, 8001, 8002, 8080}
