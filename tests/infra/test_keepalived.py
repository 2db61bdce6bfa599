"""The owner of each virtual IP, and whether every load balancer could own it. Runs on live hosts too."""

from __future__ import annotations

import ipaddress
import json

import pytest
import testinfra.host

testinfra_hosts = ["ansible://load_balancers"]
state_program = "/usr/local/lib/bulkhead/keepalived-state"


@pytest.fixture
def addresses(host: testinfra.host.Host) -> dict[str, str]:
    return {vip["name"]: vip["address"] for vip in host.ansible.get_variables()["virtual_addresses"]}


def holds(host: testinfra.host.Host, address: str) -> bool:
    exact = f"{address}/{ipaddress.ip_address(address).max_prefixlen}"
    # A former owner keeps the address on lo for its open connections.
    shown = host.check_output(f"ip -oneline address show to {exact}").splitlines()
    return any(line.split()[1] != "lo" for line in shown)


def test_keepalived_runs_and_starts_at_boot(host: testinfra.host.Host) -> None:
    service = host.service("keepalived")
    assert service.is_running
    assert service.is_enabled


@pytest.mark.parametrize("name", ["bulkhead-hand-over", "bulkhead-address-guard"])
def test_helper_services_run_and_start_at_boot(host: testinfra.host.Host, name: str) -> None:
    service = host.service(name)
    assert service.is_running
    assert service.is_enabled


def test_invariant_check_is_scheduled_and_passes(host: testinfra.host.Host) -> None:
    assert host.service("bulkhead-lb-invariants.timer").is_running
    assert host.service("bulkhead-lb-invariants.timer").is_enabled
    with host.sudo():
        host.run_expect([0], "systemctl start bulkhead-lb-invariants.service")
    written = host.file("/var/lib/prometheus/node-exporter/bulkhead-load-balancer.prom").content_string
    assert "bulkhead_load_balancer_broken 0\n" in written, written
    owners = [line for line in written.splitlines() if line.startswith("bulkhead_virtual_address_owners{")]
    assert owners
    assert all(line.endswith(" 1") for line in owners), owners


def test_host_meets_the_requirements_of_a_hand_over(host: testinfra.host.Host) -> None:
    with host.sudo():
        state = json.loads(host.check_output("/usr/local/lib/bulkhead/hand-over tell"))
    assert state["missing"] == []


def test_owned_vip_expires_unless_it_is_renewed(host: testinfra.host.Host, addresses: dict[str, str]) -> None:
    links = json.loads(host.check_output("ip -json address show"))
    lifetimes = {
        entry["local"]: entry["valid_life_time"]
        for link in links
        if link["ifname"] != "lo"
        for entry in link["addr_info"]
    }
    assert {lifetimes[address] for address in addresses.values() if address in lifetimes} <= {1}


def test_each_address_has_exactly_one_owner(host: testinfra.host.Host, addresses: dict[str, str]) -> None:
    members = host.ansible.get_variables()["groups"]["load_balancers"]
    for name, address in addresses.items():
        owners = [member for member in members if holds(host.get_host(f"ansible://{member}"), address)]
        assert len(owners) == 1, f"{name} ({address}) is on {owners or 'no load balancer'}"


def test_host_is_eligible_for_each_vip(host: testinfra.host.Host, addresses: dict[str, str]) -> None:
    with host.sudo():
        output = host.check_output(f"{state_program} --ready")
    states = dict(line.split() for line in output.splitlines())
    assert states.keys() == addresses.keys()
    for name, state in states.items():
        assert state == ("master" if holds(host, addresses[name]) else "backup"), f"{name} is {state}"


def test_no_vip_is_held_or_yielded(host: testinfra.host.Host) -> None:
    held = host.file("/run/keepalived/hold").listdir()
    assert held == [], (
        f"an operation was interrupted: remove /run/keepalived/hold/{held[0]} if none is running"
    )
    given_up = host.file("/run/keepalived/yield").listdir()
    assert given_up == [], f"journalctl -u bulkhead-address-guard explains why {given_up[0]} was yielded"


def test_the_written_configuration_is_valid(host: testinfra.host.Host) -> None:
    with host.sudo():
        result = host.run("keepalived --config-test")
    assert result.rc == 0, result.stderr
