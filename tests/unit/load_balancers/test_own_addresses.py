"""Load balancers without virtual IPs: preflight, status, and how they leave service."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import Mock

import pytest
from cluster_fakes import HOSTS, facts, gone, inventory

from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.app_check import basic
from bulkhead.operations.commands import failover
from bulkhead.operations.commands.drain import load_balancer
from bulkhead.operations.commands.maintenance import load_balancers as maintenance
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import Report
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.operations.tiers.load_balancers.own_addresses import OwnAddressService
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.outside import AddressCheck
from bulkhead.status.tiers.load_balancers import dns
from bulkhead.status.view import view
from tests.unit.cluster_fakes import ON_EVERY_HOST, parts_of
from tests.unit.config.test_application import TCP_POOL
from tests.unit.config.test_preflight import World

GOOD, DEAD = AddressCheck(200, 5), AddressCheck(None, 3000, "no answer in time")


def without_vips(hosts=HOSTS, **variables):
    return inventory(hosts, virtual_addresses=[], lb_drain_notice_seconds=0, **variables)


def world_without_vips() -> World:
    world = World()
    del world.common["virtual_addresses"]
    world.groups["load_balancers"] += [*world.groups["app_servers"], *world.groups["workers"]]
    for host in world.groups["load_balancers"]:
        world.hosts[host].pop("node_networks", None)
        world.hosts[host] |= {"haproxy_site": "Forge", "node_memory_megabytes": 8192}
    return world


def test_inventory_needs_no_addresses_and_no_networks():
    assert world_without_vips().lines() == []


def test_misspelled_virtual_addresses_are_refused():
    world = World()
    world.common["virtual_adresses"] = world.common.pop("virtual_addresses")
    assert world.lines()[0].startswith("virtual_addresses: ")


def test_application_host_needs_its_own_haproxy():
    world = world_without_vips()
    world.groups["load_balancers"].remove("worker2")
    (problem,) = world.lines()
    assert "HAProxy on worker2" in problem


def test_some_load_balancer_must_accept_public_traffic():
    world = world_without_vips()
    world.common["accepts_public_traffic"] = False
    (problem,) = world.lines()
    assert "accepts_public_traffic" in problem


@pytest.mark.parametrize("port", [22, TCP_POOL["port"], 9999])
def test_public_port_cannot_be_in_use_on_the_host(port):
    world = world_without_vips()
    world.application["pools"]["raw"] = {**TCP_POOL, "listen_port": port}
    assert [line for line in world.lines() if f"cannot listen on {port}" in line]


def test_public_addresses_are_those_of_the_hosts():
    by_host = {"lb1": {"public_address": "203.0.113.7"}}
    assert without_vips(by_host=by_host).public_addresses == ["203.0.113.7", "192.0.2.12"]
    assert without_vips(by_host={"lb2": {"accepts_public_traffic": False}}).public_addresses == ["192.0.2.11"]
    assert without_vips(public_endpoint="lb.example.org").public_addresses == ["lb.example.org"]
    assert inventory().own_addresses == ()


def test_status_does_not_require_keepalived():
    cluster = without_vips()
    assert parts_of(cluster, cluster.host("lb1"))[1] == ["haproxy.service", *ON_EVERY_HOST]


@pytest.mark.parametrize(
    ("answers", "codes", "exit_code"),
    [
        ((GOOD, GOOD), set(), 0),
        ((GOOD, DEAD), {"host_endpoint_failing"}, 5),
        ((DEAD, DEAD), {"endpoint_failing"}, 6),
    ],
)
def test_site_is_down_only_if_every_address_fails(answers, codes, exit_code):
    report = view(without_vips(), replace(facts(), responses=dict(zip(("lb1", "lb2"), answers, strict=True))))
    assert ({finding.code for finding in report.findings}, report.exit_code) == (codes, exit_code)


@pytest.mark.parametrize(("published", "exit_code"), [(["lb1"], 5), (["lb1", "lb2"], 6)])
def test_dead_host_is_critical_until_it_has_left_dns(published, exit_code):
    cluster = without_vips(public_names=["shop.example"])
    seen = facts(lb1=replace(facts().nodes["lb1"], dns_failover={"published": published}))
    in_dns = dns.still_published(cluster, seen.nodes, ["lb2"])
    assert (
        view(cluster, replace(seen, responses={"lb1": GOOD, "lb2": DEAD}, in_dns=in_dns)).exit_code
        == exit_code
    )


def test_status_reports_a_drain():
    drained = replace(facts().nodes["lb2"], public_drained=True)
    (finding,) = view(without_vips(), facts(lb2=drained)).findings
    assert (finding.code, finding.hint) == ("load_balancer_drained", "bulkhead lb.undrain lb2")


def test_one_host_has_no_redundancy():
    hosts = {group: ["db1"] for group in ("load_balancers", "app_servers", "databases", "builders")}
    assert "no_redundancy" in {notice.code for notice in view(without_vips(hosts), facts(hosts)).notices}


class Balancers:
    """`connections` has the client ports that `ss` lists at each call. The last entry repeats."""

    def __init__(self, *connections):
        self.nodes = {name: HostFacts(name, alive=True) for name in ("lb1", "lb2")}
        self.connections = list(connections or [[]])
        self.commands = []

    def inspect(self):
        return self.nodes

    def work(self, host, command, _seconds):
        if command.startswith("ss "):
            ports = self.connections.pop(0) if len(self.connections) > 1 else self.connections[0]
            return "".join(f"ESTAB 0 0 192.0.2.11:443 203.0.113.9:{port}\n" for port in ports)
        self.commands.append((host, command.rpartition("/")[2]))
        return ""


def report(lines):
    return Report("lb1", lines.append, Mock())


@pytest.mark.usefixtures("clock")
@pytest.mark.parametrize(("last", "is_cut"), [([3, 4], False), ([1, 4], True)])
def test_drain_waits_only_for_older_connections(last, is_cut):
    balancers, lines = Balancers([1, 2], [1, 3], last), []
    service, progress = OwnAddressService(without_vips(), balancers), report(lines)
    service.leave("lb1", progress)
    service.rejoin("lb1", progress)
    commands = [command for _, command in balancers.commands]
    assert commands == ["haproxy-drain on", "systemctl reload haproxy", "haproxy-drain off"]
    assert any("deadline" in line for line in lines) == is_cut


def test_operators_drain_is_kept_and_counts_as_out():
    balancers = Balancers()
    balancers.nodes["lb1"] = HostFacts("lb1", alive=True, public_drained=True)
    service, progress = OwnAddressService(without_vips(), balancers), report([])
    service.leave("lb1", progress)
    service.rejoin("lb1", progress)
    assert balancers.commands == []
    with pytest.raises(RefusedError):
        service.require_spare("lb2")


def test_last_live_load_balancer_cannot_leave():
    balancers = Balancers()
    balancers.nodes["lb2"] = gone("lb2")
    with pytest.raises(RefusedError):
        OwnAddressService(without_vips(), balancers).check(["lb1"])


def test_reload_neither_drains_nor_touches_keepalived(monkeypatch):
    monkeypatch.setattr(Operation, "record", lambda *_, **__: nullcontext(Mock()))
    balancers = Balancers()
    maintenance.run(Operation(without_vips(), "lb.reload", yes=True), balancers, "lb2")
    assert [command for _, command in balancers.commands] == ["users.cfg", "systemctl reload haproxy"]


def test_commands_of_the_other_layout_are_refused_before_any_connection():
    with pytest.raises(RefusedError):
        failover.operate(Operation(without_vips(), "lb.failover"), None, move.home)
    with pytest.raises(RefusedError):
        load_balancer.operate(Operation(inventory(), "lb.drain lb1", kind="lb.drain"), None, "lb1")
    with pytest.raises(SettingsError):
        load_balancer.operate(Operation(without_vips(), "lb.drain db1", kind="lb.drain"), None, "db1")


@pytest.mark.parametrize(
    ("database_host", "text", "is_reported"),
    [
        ("127.0.0.1", "127.0.0.1", False),
        ("127.0.0.1", "rediss://shop:secret@127.0.0.1:6379/0", False),
        ("127.0.0.1", "redis://127.0.0.1:6379/0", True),
        ("192.0.2.103", "127.0.0.1", True),
    ],
)
def test_settings_check_accepts_the_local_haproxy(monkeypatch, database_host, text, is_reported):
    monkeypatch.setitem(basic.GIVEN, "DATABASE_HOST", database_host)
    assert basic.is_unserved_localhost(text) == is_reported
