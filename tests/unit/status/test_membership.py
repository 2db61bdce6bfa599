"""Differences between the inventory and the members of etcd, Patroni, RabbitMQ and Valkey."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

import pytest
from cluster_fakes import HOSTS, TIERS, cluster_of, facts, gone, inventory, queue
from finding_checks import codes, finding

from bulkhead.cluster import history, patroni, rabbitmq, valkey
from bulkhead.config import tiers
from bulkhead.config.fence import FencedHost
from bulkhead.status import queue_screen
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import NOT_INSTALLED, Etcd, EtcdMember, Facts, HostFacts, Operations
from bulkhead.status.report import View
from bulkhead.status.view import view

DATABASES, BROKERS = HOSTS["databases"], TIERS["brokers"]


def status(groups: Mapping[str, list[str]], *nodes: HostFacts) -> View:
    """The status of an inventory with only these groups."""
    return view(inventory(groups, virtual_addresses=[]), Facts(1, {node.host: node for node in nodes}, {}))


def databases(
    etcd: Sequence[str | EtcdMember], registered: list[str] = DATABASES, hosts: Sequence[str] = DATABASES
) -> list[HostFacts]:
    members = tuple(EtcdMember(1, entry, "") if isinstance(entry, str) else entry for entry in etcd)
    return [
        replace(
            facts().nodes[name],
            etcd=Etcd(True, name == "db1", "", members),
            patroni=patroni.PatroniState(
                "primary" if name == "db1" else "replica", "running", cluster_of(registered)
            ),
        )
        for name in hosts
    ]


def broker(
    name: str, members: Sequence[str], replicas: Sequence[str] = (), down: Sequence[str] = ()
) -> HostFacts:
    replicas = tuple(replicas or members)
    mail = queue("mail", members=replicas, online=tuple(host for host in replicas if host not in down))
    states = tuple(rabbitmq.BrokerMember(member, member not in down) for member in members)
    return HostFacts(name, failed_units=(), broker=rabbitmq.BrokerCluster(name, states, (mail,)))


def empty(name: str, *groups: str) -> HostFacts:
    units = [unit for group in groups for unit in tiers.TIERS[group].units]
    return HostFacts(name, failed_units=(), services=dict.fromkeys(units, NOT_INSTALLED))


def test_etcd_member_list_is_parsed() -> None:
    members = [
        {"ID": "18446744073709551615", "name": "db1", "peerURLs": ["https://192.0.2.11:2380"]},
        {"ID": "2", "peerURLs": ["https://192.0.2.12:2380"], "isLearner": True},
    ]
    parts = {"etcd": {"health": {"health": "true"}, "leads": True}, "etcd_members": members}
    expected = (EtcdMember(2**64 - 1, "db1", "192.0.2.11"), EtcdMember(2, "", "192.0.2.12", learner=True))
    assert parse_node("db1", {"parts": parts, "errors": {}}).etcd == Etcd(True, True, "", expected)


@pytest.mark.parametrize(("registered", "systems"), [([], "of etcd,"), (["db4"], "etcd and Patroni")])
def test_database_member_outside_the_inventory(registered: list[str], systems: str) -> None:
    report = status({"databases": DATABASES}, *databases([*DATABASES, "db4"], DATABASES + registered))
    assert codes(report) == [("member_not_in_inventory", "db4")]
    assert finding(report, "member_not_in_inventory", "db4", systems).hint == "bulkhead host.remove db4"


@pytest.mark.parametrize(("address", "is_extra"), [("192.0.2.13", False), ("192.0.2.99", True)])
def test_unstarted_etcd_member_is_matched_by_address(address: str, is_extra: bool) -> None:
    report = status({"databases": DATABASES}, *databases(["db1", "db2", EtcdMember(3, "", address)]))
    assert codes(report) == [("member_not_in_inventory", address), ("host_not_member", "db3")] * is_extra


@pytest.mark.parametrize(
    "db3",
    [
        empty("db3", "databases"),
        HostFacts("db3", failed_units=("etcd.service",), services={"etcd.service": "failed"}),
        HostFacts(
            "db3", failed_units=(), services={"etcd.service": "activating", "patroni.service": "active"}
        ),
    ],
)
def test_database_host_outside_etcd_has_one_finding(db3: HostFacts) -> None:
    two = DATABASES[:2]
    report = status({"databases": DATABASES}, *databases(two, two, two), db3)
    assert codes(report) == [("host_not_member", "db3")]
    assert report.findings[0].hint == "bulkhead host.add db3"


@pytest.mark.parametrize("members", [DATABASES, DATABASES[:2]])
@pytest.mark.parametrize(
    ("db3", "code"),
    [
        (gone("db3"), "host_unreachable"),
        (replace(gone("db3"), fenced=FencedHost("db3", "192.0.2.13", "")), "postgres_fenced_unreachable"),
        (HostFacts("db3", late=dict.fromkeys(("units", "etcd", "patroni"), 2.5)), "host_timeout"),
    ],
)
def test_absent_host_is_reported_only_as_absent(members: list[str], db3: HostFacts, code: str) -> None:
    two = DATABASES[:2]
    assert codes(status({"databases": DATABASES}, *databases(members, two, two), db3)) == [(code, "db3")]


def test_growth_from_one_host_is_not_a_loss_of_quorum() -> None:
    (db1,) = databases(["db1"], ["db1"], ["db1"])
    first = replace(db1, broker=broker("db1", ["db1"]).broker)
    new = [empty(name, "databases", "brokers") for name in ("db2", "db3")]
    report = status({"databases": DATABASES, "brokers": DATABASES}, first, *new)
    assert codes(report) == [("host_not_member", "db2"), ("host_not_member", "db3")]
    assert finding(report, "host_not_member", "db2", "etcd and RabbitMQ")


def test_unlisted_primary_does_not_break_the_hints() -> None:
    cluster = cluster_of(["db2", "db3", "db9"], None)
    cluster = replace(
        cluster, members=tuple(replace(member, pending_restart=True) for member in cluster.members[::-1])
    )
    standby = patroni.PatroniState(
        "replica", "running", cluster, patroni.Watch(quorum=patroni.Quorum("db1", (), 0))
    )
    nodes = [replace(node, patroni=standby) for node in databases(DATABASES, hosts=["db2", "db3"])]
    report = status({"databases": ["db2", "db3"]}, *nodes)
    assert "db1" in finding(report, "postgres_no_primary_unsynced", "example").hint
    assert finding(report, "member_not_in_inventory", "db1")


def test_dead_broker_outside_the_inventory_has_one_finding() -> None:
    nodes = [broker(name, [*BROKERS, "mq4"], down=["mq4"]) for name in BROKERS]
    report = status({"brokers": BROKERS}, *nodes)
    assert codes(report) == [("member_not_in_inventory", "mq4")]
    queues = queue_screen.view(
        inventory({"brokers": BROKERS}), Facts(1, {node.host: node for node in nodes}, {})
    )
    assert queues.findings == report.findings


def test_replica_on_a_forgotten_broker() -> None:
    nodes = [broker(name, BROKERS, [*BROKERS, "mq4"], down=["mq4"]) for name in BROKERS]
    assert codes(status({"brokers": BROKERS}, *nodes)) == [("member_not_in_inventory", "mq4")]


def test_broker_with_a_cluster_of_its_own_is_the_one_outside() -> None:
    alone, pair = broker("mq1", ["mq1"]), [broker(name, BROKERS[1:]) for name in BROKERS[1:]]
    assert codes(status({"brokers": BROKERS}, alone, *pair)) == [("host_not_member", "mq1")]
    stopped = [replace(node, broker=None, services={"rabbitmq-server.service": "inactive"}) for node in pair]
    assert "host_not_member" not in dict(codes(status({"brokers": BROKERS}, alone, *stopped)))


@pytest.mark.parametrize(("count", "replicas", "lacking"), [(3, 2, ["mq3"]), (7, 5, []), (7, 4, ["mq5"])])
def test_queue_needs_a_replica_on_up_to_five_brokers(count: int, replicas: int, lacking: list[str]) -> None:
    names = [f"mq{number + 1}" for number in range(count)]
    report = status({"brokers": names}, *(broker(name, names, names[:replicas]) for name in names))
    assert codes(report) == [("queue_replica_missing", name) for name in lacking]


def test_dead_broker_without_a_replica_is_only_unreachable() -> None:
    nodes = [broker(name, BROKERS, BROKERS[:2], down=["mq3"]) for name in BROKERS[:2]]
    assert codes(status({"brokers": BROKERS}, *nodes, gone("mq3"))) == [("host_unreachable", "mq3")]


def cache_primary(*replicas: str) -> HostFacts:
    return HostFacts(
        "cache1", failed_units=(), cache=valkey.CacheMember(True, "", True, 1, 2, "192.0.2.11", replicas)
    )


def test_valkey_replica_outside_the_inventory() -> None:
    report = status({"caches": ["cache1"]}, cache_primary("192.0.2.99"))
    assert codes(report) == [("member_not_in_inventory", "192.0.2.99")]


def test_member_that_is_left_in_another_group_is_named() -> None:
    groups = {"caches": ["cache1"], "filers": ["nfs1"]}
    report = status(groups, cache_primary("192.0.2.12"), HostFacts("nfs1", failed_units=()))
    assert finding(report, "member_not_in_inventory", "nfs1").hint.startswith("bulkhead host.remove nfs1   #")


@pytest.mark.parametrize(
    ("cache2", "code"),
    [
        (empty("cache2", "caches"), "host_not_member"),
        (
            HostFacts("cache2", failed_units=(), services={"valkey-server.service": "inactive"}),
            "service_stopped",
        ),
    ],
)
def test_cache_host_is_a_member_once_valkey_is_installed(cache2: HostFacts, code: str) -> None:
    assert codes(status({"caches": ["cache1", "cache2"]}, cache_primary(), cache2)) == [(code, "cache2")]


def operation(name: str, event: str) -> list[dict[str, str]]:
    return [{"operation": name, "event": event, "host": "db3"} for event in ("began", event)]


def test_retired_host_has_one_finding_with_the_command_to_repeat() -> None:
    two = DATABASES[:2]
    ledger = Operations(None, None, "", departures=history.departures([operation("host.remove", "retired")]))
    nodes = [replace(node, operations=ledger) for node in databases(two, two, two)]
    report = status({"databases": DATABASES}, *nodes, empty("db3", "databases"))
    assert codes(report) == [("host_retired", "db3")]
    assert report.findings[0].hint.startswith("bulkhead host.remove db3   #")


@pytest.mark.parametrize("later", [operation("host.add", "joined"), operation("converge", "ended")])
def test_retirement_ends_when_the_host_returns(later: list[dict[str, str]]) -> None:
    assert not history.departures([operation("host.replace", "retired"), later])
