"""The preferred load balancer of each address, and router ids that stay stable when addresses change."""

import importlib.util
from pathlib import Path
from typing import Any

import pytest
from ansible.errors import AnsibleFilterError

from bulkhead.node.load_balancers import keepalived_state as state

ROOT = Path(__file__).resolve().parents[3]
spec = importlib.util.spec_from_file_location("keepalived_filters", ROOT / "plugins/filter/keepalived.py")
assert spec is not None
assert spec.loader is not None
plugin = importlib.util.module_from_spec(spec)
spec.loader.exec_module(plugin)
instances = plugin.FilterModule().filters()["keepalived_instances"]

balancers = ["lb1", "lb2", "lb3"]
hostvars: dict[str, dict[str, str]] = {
    "lb1": {"node_address": "192.0.2.11", "node_address_ipv6": "2001:db8::11"},
    "lb2": {"node_address": "192.0.2.12", "node_address_ipv6": "2001:db8::12"},
    "lb3": {"node_address": "192.0.2.13", "node_address_ipv6": "2001:db8::13"},
}
networks = [
    {"interface": "eth0", "network": "192.0.2.0/24"},
    {"interface": "eth1", "network": "2001:db8::/64"},
]


def address(name: str, text: str, owner: str) -> dict[str, str]:
    return {"name": name, "address": text, "kind": "public", "owner": owner}


def seen_by(host: str, *addresses: dict[str, str]) -> list[dict[str, Any]]:
    vrrp_instances: list[dict[str, Any]] = instances(addresses, host, balancers, hostvars, networks)
    return vrrp_instances


def test_owner_has_the_highest_priority_and_all_differ() -> None:
    for owner in balancers:
        priorities = {
            host: seen_by(host, address("a", "192.0.2.101", owner))[0]["priority"] for host in balancers
        }
        assert max(priorities, key=lambda host: priorities[host]) == owner
        assert len(set(priorities.values())) == len(balancers)
        assert all(1 <= priority <= 254 for priority in priorities.values())


def test_two_hundred_load_balancers_have_priorities_too() -> None:
    many = [f"lb{number}" for number in range(200)]
    priorities = [plugin.priority(host, "lb7", many) for host in many]
    assert len(set(priorities)) == 200
    assert min(priorities) >= 1


def test_peers_exclude_the_host_itself() -> None:
    (instance,) = seen_by("lb2", address("a", "192.0.2.101", "lb1"))
    assert instance["source"] == "192.0.2.12"
    assert instance["peers"] == ["192.0.2.11", "192.0.2.13"]
    assert (instance["address"], instance["interface"]) == ("192.0.2.101/24", "eth0")


def test_ipv6_address_uses_ipv6_peers() -> None:
    (instance,) = seen_by("lb1", address("a", "2001:db8::101", "lb1"))
    assert instance["peers"] == ["2001:db8::12", "2001:db8::13"]
    assert (instance["address"], instance["interface"]) == ("2001:db8::101/64", "eth1")


def test_vrrp_runs_on_the_interface_of_the_host_address() -> None:
    """As in the example of a production environment: public addresses on one interface, nodes on another."""
    two = [
        {"interface": "eth0", "network": "198.51.100.0/24"},
        {"interface": "eth1", "network": "192.0.2.0/24"},
    ]
    entries = [address("a", "198.51.100.101", "lb1"), address("b", "192.0.2.101", "lb1")]
    public, internal = instances(entries, "lb1", balancers, hostvars, two)
    assert (public["address"], public["interface"]) == ("198.51.100.101/24", "eth0")
    assert (internal["address"], internal["interface"]) == ("192.0.2.101/24", "eth1")
    for instance in (public, internal):
        assert (instance["vrrp_interface"], instance["source"]) == ("eth1", "192.0.2.11")
        assert instance["peers"] == ["192.0.2.12", "192.0.2.13"]


def test_host_address_outside_its_networks_is_refused() -> None:
    only = [{"interface": "eth0", "network": "198.51.100.0/24"}]
    message = "load balancer lb1 .* 192.0.2.11 is outside the host's networks .*Add the network"
    with pytest.raises(AnsibleFilterError, match=message):
        instances([address("a", "198.51.100.101", "lb1")], "lb1", balancers, hostvars, only)


def test_a_peer_behind_a_router_is_refused() -> None:
    narrow = [{"interface": "eth0", "network": "192.0.2.0/24"}]
    far = {**hostvars, "lb3": {"node_address": "203.0.113.13"}}
    message = r"lb1 \(192.0.2.11\) and lb3 \(203.0.113.13\) .* 203.0.113.13 is not in 192.0.2.0/24"
    with pytest.raises(AnsibleFilterError, match=message):
        instances([address("a", "192.0.2.101", "lb1")], "lb1", balancers, far, narrow)


def test_permission_error_suggests_sudo(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:

    def refuse(*_: Any) -> None:
        raise PermissionError(13, "Permission denied", str(tmp_path / "keepalived.json"))

    monkeypatch.setattr(state, "states", refuse)
    monkeypatch.setattr(state.signal, "signal", lambda *_: None)
    with pytest.raises(SystemExit, match=r"keepalived.json'. Run it with sudo\."):
        state.main([])


def test_fault_state_lists_possible_causes(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(state, "HOLD", tmp_path)
    monkeypatch.setattr(state, "DEADLINE_SECONDS", 0.0)
    monkeypatch.setattr(state, "states", lambda _deadline: {"public1": "fault", "public2": "backup"})
    monkeypatch.setattr(state.signal, "signal", lambda *_: None)
    with pytest.raises(SystemExit, match=r"cannot take public1: .*HAProxy.*interface.*guard"):
        state.main(["--ready"])
    (tmp_path / "public1").write_text("1\n")
    assert state.main(["--ready"]) == 0, "a hold is not a failure"


def test_router_ids_are_stable_when_an_address_is_removed() -> None:
    one, two, three = "192.0.2.101", "192.0.2.102", "192.0.2.103"
    assert plugin.router_ids([one, two, three]) == [101, 102, 103]
    assert plugin.router_ids([one, three]) == [101, 103]


def test_router_id_is_stable_when_a_colliding_address_is_removed() -> None:
    """Uses the reports of load balancers that are not converged yet, and of a new one."""
    public, internal = "192.0.2.101", "198.51.100.101"
    instances = [{"address": f"{ip}/24", "router_id": 0} for ip in (public, internal)]
    first = plugin.keepalived_used_router_ids(instances, [[], []])
    assert [instance["router_id"] for instance in first] == [101, 102]
    reported = [f"{instance['address']} {instance['router_id']}" for instance in first]
    instances[0]["address"] = "192.0.2.111/24"
    for known in ([reported, reported], [[], reported]):
        assigned = plugin.keepalived_used_router_ids(instances, known)
        assert [instance["router_id"] for instance in assigned] == [111, 102]


def test_new_address_does_not_reuse_a_removed_router_id() -> None:
    """A load balancer that is not converged yet still has that one."""
    assert plugin.router_ids(["198.51.100.101"], {"192.0.2.101": 101}) == [102]


def test_an_interface_needs_an_address_besides_virtual_ones() -> None:
    shown = [
        "1: lo    inet 127.0.0.1/8 scope host lo\\       valid_lft forever preferred_lft forever",
        "2: eth0    inet 192.0.2.11/24 brd 192.0.2.255 scope global eth0\\       valid_lft forever",
        "3: eth1    inet 198.51.100.101/24 scope global dynamic eth1\\       valid_lft 1sec",
    ]
    instances = [
        {"interface": "eth0", "address": "192.0.2.101/24"},
        {"interface": "eth1", "address": "198.51.100.101/24"},
        {"interface": "eth2", "address": "2001:db8::101/64"},  # it has its own link-local address
    ]
    assert plugin.keepalived_bare_interfaces(instances, shown) == ["eth1"]


def test_router_ids_are_unique_and_never_0() -> None:
    ids = plugin.router_ids(["192.0.2.255", "198.51.100.255", "192.0.3.0", "2001:db8::1"])
    assert len(set(ids)) == 4
    assert all(1 <= number <= 255 for number in ids)


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        (address("a", "203.0.113.1", "lb1"), "203.0.113.1 is outside the host's networks"),
        (address("a", "192.0.2.101", "lb9"), "the owner lb9 of a is not a load balancer"),
    ],
)
def test_invalid_address_is_refused(entry: dict[str, str], message: str) -> None:
    with pytest.raises(AnsibleFilterError, match=message):
        seen_by("lb1", entry)


def test_ipv6_without_own_addresses_is_refused_by_name() -> None:
    without = {host: {"node_address": values["node_address"]} for host, values in hostvars.items()}
    with pytest.raises(AnsibleFilterError, match="Set node_address_ipv6"):
        instances([address("a", "2001:db8::101", "lb1")], "lb1", balancers, without, networks)
