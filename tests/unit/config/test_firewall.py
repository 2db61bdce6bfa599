"""The firewall's rules, its settings, and its finding."""

from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import facts, inventory

from bulkhead.cluster.connections import Connections
from bulkhead.config.firewall import EVERYONE, Layout, Rule, rules
from bulkhead.config.places import FILES
from bulkhead.config.tiers import POOLS, TIERS
from bulkhead.operations.skeleton import playbooks
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.preflight.plays import read_yaml
from bulkhead.status.view import view
from tests.unit.cluster_fakes import parts_of
from tests.unit.config.test_preflight import World

GROUPS = {
    "load_balancers": ["lb1", "lb2"],
    "app_servers": ["app1"],
    "databases": ["db1", "db2"],
    "workers": ["worker1"],
    "brokers": ["mq1", "mq2"],
    "witnesses": ["mq1"],
    "monitors": ["monitor1"],
    "builders": ["builder1"],
}
NAMES = list(dict.fromkeys(host for hosts in GROUPS.values() for host in hosts))
ADDRESSES = {host: [f"192.0.2.{number}"] for number, host in enumerate(NAMES, 1)}


def rules_of(host: str, groups: dict[str, list[str]] = GROUPS, **variables: Any) -> list[Rule]:
    layout = Layout({**groups, "all": NAMES}, ADDRESSES)
    return rules(host, layout, variables, ssh_ports=[2200], pool_ports=[8001, 8002], listen_ports=[2222])


def admitted(accepted: list[Rule], port: int | str, protocol: str = "tcp") -> set[str]:
    """The hosts and networks that may connect."""
    names = {address: host for host, (address,) in ADDRESSES.items()}
    matching = [rule for rule in accepted if rule.protocol == protocol and str(port) in rule.ports]
    return {names.get(source, source) for rule in matching for source in rule.sources}


@pytest.mark.parametrize(
    ("host", "port", "protocol", "sources"),
    [
        ("lb1", 443, "tcp", set(EVERYONE)),
        ("lb1", 2222, "tcp", set(EVERYONE)),
        ("lb1", 0, "vrrp", {"lb1", "lb2"}),
        ("lb1", 8406, "udp", {"lb1", "lb2", "mq1"}),
        ("lb1", "5432-5433", "tcp", {"app1", "worker1"}),
        ("lb1", 5432, "tcp", {"db1", "db2"}),
        ("app1", 443, "tcp", set()),
        ("app1", 8001, "tcp", {"lb1", "lb2"}),
        ("app1", "1024-65535", "tcp", set()),
        ("db1", 2380, "tcp", {"db1", "db2"}),
        ("db1", 8008, "tcp", {"db1", "db2", "lb1", "lb2", "monitor1"}),
        ("db1", 8406, "udp", set()),
        ("mq1", 8406, "udp", {"lb1", "lb2"}),
        ("mq1", 15671, "tcp", set()),
        ("worker1", 9100, "tcp", {"monitor1"}),
    ],
)
def test_port_is_open_only_to_its_clients(
    host: str, port: int | str, protocol: str, sources: set[str]
) -> None:
    assert admitted(rules_of(host), port, protocol) == sources


def test_host_has_the_ports_of_all_its_tiers_once() -> None:
    accepted = rules_of("db1", {**GROUPS, "backups": ["db1"], "builders": ["db1"], "app_servers": ["db1"]})
    assert all(admitted(accepted, port) for port in (2379, 8001, 8432))
    assert len(set(accepted)) == len(accepted)


def test_host_without_a_tier_has_ssh_metrics_and_the_journal() -> None:
    accepted = rules_of("lb1", {"monitors": ["monitor1"]})
    assert [rule.ports for rule in accepted] == [("2200",), ("9100",), ("19532",)]


def test_port_without_clients_is_closed() -> None:
    assert [rule.ports for rule in rules_of("builder1", {"builders": ["builder1"]})] == [
        ("2200",),
        ("19532",),
    ]


def test_variables_override_ports() -> None:
    roles = [{"port": 5432}, {"port": 5440}]
    accepted = rules_of("lb1", haproxy_statistics_port=18404, haproxy_postgres_roles=roles)
    assert (admitted(accepted, 18404), admitted(accepted, 8404)) == ({"monitor1"}, set())
    assert admitted(accepted, 5440) == admitted(accepted, 6440) == {"app1", "worker1"}


def test_records_have_the_defaults_of_their_variables() -> None:
    defaults = {
        name: value
        for file in FILES.glob("roles/*/defaults/main.yml")
        for name, value in read_yaml(file).items()
    }
    for port in (port for tier in TIERS.values() for port in tier.all_ports):
        if port.variable not in ("", POOLS) and not port.last:
            assert defaults[port.variable] == port.first, port
    assert [role["port"] for role in defaults["haproxy_postgres_roles"]] == [5432, 5433]


def test_ssh_stays_open_between_hosts() -> None:
    assert admitted(rules_of("db1"), 2200) >= set(EVERYONE)
    limited = rules_of("db1", firewall_ssh_sources=["203.0.113.0/24"])
    assert admitted(limited, 2200) == {"203.0.113.0/24", *NAMES}


def test_operator_opens_ports() -> None:
    entries = [
        8080,
        {"port": "9200-9300", "protocol": "udp", "group": "databases", "sources": ["workers", "::1"]},
    ]
    database, worker = (rules_of(host, firewall_open_ports=entries) for host in ("db1", "worker1"))
    assert admitted(database, 8080) == admitted(worker, 8080) == set(EVERYONE)
    assert admitted(database, "9200-9300", "udp") == {"worker1", "::1/128"}
    assert admitted(worker, "9200-9300", "udp") == set()


def test_import_peers_and_extra_ports_of_the_cloud_are_admitted() -> None:
    cloud = {"extra_ports": [{"group": "databases", "port": 9187, "sources": ["10.30.0.0/24"]}]}
    accepted = rules_of("db1", postgres_import_peers=["203.0.113.9"], cloud=cloud)
    assert "203.0.113.9" in admitted(accepted, 5432)
    assert admitted(accepted, 9187) == {"monitor1", "10.30.0.0/24"}


@pytest.mark.parametrize(
    ("served", "matches"),
    [
        (["192.0.2.101", "2001:db8::101"], ["ip daddr 192.0.2.101", "ip6 daddr 2001:db8::101"]),
        (["0.0.0.0", "::"], ["meta nfproto ipv4", "meta nfproto ipv6"]),  # noqa: S104  # test data
        ([], []),
    ],
)
def test_public_ports_are_open_only_where_haproxy_listens(served: list[str], matches: list[str]) -> None:
    (public,) = (rule for rule in rules_of("lb1", haproxy_public_addresses=served) if "443" in rule.ports)
    expected = [f'{match} tcp dport {{ 80, 443, 2222 }} accept comment "public"' for match in matches]
    assert list(public.statements()) == expected


def test_sources_are_split_by_ip_version_and_do_not_overlap() -> None:
    sources = ("192.0.2.10", "2001:db8::1", "198.51.100.7", "192.0.2.9", "198.51.100.0/24", "192.0.2.9")
    assert list(Rule("test", "udp", ("53",), sources).statements()) == [
        'ip saddr { 192.0.2.9, 192.0.2.10, 198.51.100.0/24 } udp dport 53 accept comment "test"',
        'ip6 saddr 2001:db8::1 udp dport 53 accept comment "test"',
    ]


@pytest.mark.parametrize(
    ("entry", "value"),
    [
        (0, "0"),
        (65536, "65536"),
        (True, "True"),
        ("9300-9200", "9300-9200"),
        ("80/udp", "80/udp"),
        ("80\n", "80"),
        ({"protocol": "udp"}, "port"),
        ({"port": 80, "protocol": "icmp"}, "icmp"),
        ({"port": 80, "from": ["workers"]}, "from"),
        ({"port": 80, "sources": []}, "sources"),
        ({"port": 80, "sources": None}, "sources"),
        ({"port": 80, "sources": "workers"}, "workers"),
        ({"port": 80, "sources": ["192.0.2.5/24"]}, "192.0.2.5/24"),
        ({"port": 80, "sources": ["office.example.org"]}, "office.example.org"),
        ({"port": 80, "sources": ["fe80::1%eth0 accept"]}, "fe80::1%eth0"),
        ({"port": 80, "sources": ["wrokers"]}, "wrokers"),
        ({"port": 80, "group": "database"}, "database"),
    ],
)
def test_check_refuses_an_invalid_port(entry: Any, value: str) -> None:
    world = World()
    world.common["firewall_open_ports"] = [8080, {"port": 9090, "sources": ["monitors", "::1"]}, entry]
    (line,) = world.lines()
    assert line.startswith("firewall_open_ports.2")
    assert value in line


@pytest.mark.parametrize("sources", [[], ["office"], ["203.0.113.256"]])
def test_check_refuses_invalid_ssh_sources(sources: list[str]) -> None:
    world = World()
    world.common["firewall_ssh_sources"] = sources
    (line,) = world.lines()
    assert line.startswith("firewall_ssh_sources")


def test_check_refuses_a_client_whose_ipv4_address_is_unknown() -> None:
    world = World()
    world.hosts["worker1"]["node_address"] = "2001:db8::1"
    assert [
        line for line in world.lines() if line.startswith("hosts.worker1.node_address") and "firewall" in line
    ]


@pytest.mark.parametrize(
    ("enabled", "playbook", "arguments", "played"),
    [
        (True, "site", [], ["site"]),
        (True, "site", ["--limit", "db1"], ["firewall", "site"]),
        (True, "databases", [], ["firewall", "databases"]),
        (True, "firewall", ["--limit", "db1"], ["firewall"]),
        (False, "databases", [], ["databases"]),
    ],
)
def test_partial_converge_updates_all_firewalls_first(
    enabled: bool, playbook: str, arguments: list[str], played: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    names: list[str] = []
    monkeypatch.setattr(playbooks, "run_playbook", lambda name, *_, **__: names.append(name))
    monkeypatch.setattr(playbooks, "cluster_variables", lambda *_: {})
    playbooks.play(
        Operation(inventory(firewall_enabled=enabled), "converge"), Connections(), playbook, arguments
    )
    assert names == played


def test_status_probes_only_hosts_that_enable_the_firewall() -> None:
    environment = inventory()
    host = environment.host("db1")
    assert "firewall" in parts_of(environment, host)[0]
    assert "firewall" not in parts_of(environment, replace(host, variables={"firewall_enabled": False}))[0]


def test_status_reports_hosts_whose_firewall_is_off() -> None:
    nodes = facts().nodes
    states = {"db1": False, "db2": True, "db3": False}
    report = view(
        inventory(), facts(**{name: replace(nodes[name], firewall=on) for name, on in states.items()})
    )
    (finding,) = report.findings
    assert (finding.code, finding.subject) == ("firewall_off", "db1,db3")
    assert finding.hint == "bulkhead converge firewall"
