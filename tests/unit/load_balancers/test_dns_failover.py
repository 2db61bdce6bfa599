"""DNS failover: votes, changes of records, preflight, and the requests of the providers' drivers."""

import os
import socket
from collections import Counter

import pytest

from bulkhead.node.load_balancers import dns_failover, dns_lookup
from bulkhead.node.load_balancers.cloud import CloudError
from bulkhead.node.load_balancers.dns_failover import DOWN, DRAINED, UP, DnsFailover
from bulkhead.node.load_balancers.dns_records import reconcile
from bulkhead.preflight import dns_failover as preflight
from bulkhead.preflight.cluster import Cluster
from roles.dns_failover.files import cloudflare, hetzner

A, B, C, FOREIGN = "192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.9"
ADDRESSES = {"a": [A], "b": [B], "c": [C]}
NAME = "shop.example.org"


class Zone(set):
    def __call__(self, arguments):
        if arguments[0] != "list":
            getattr(self, arguments[0])(arguments[3])
        assert self
        return "".join(f"{address} 60\n" for address in self)


@pytest.mark.parametrize(
    ("before", "verdicts", "after"),
    [
        ({A, B, C, FOREIGN}, {"a": True, "c": False}, {A, B, FOREIGN}),
        ({A}, {"a": False, "b": True}, {B}),
        ({A, B, C}, dict.fromkeys("abc", False), {A, B, C}),
        ({A, FOREIGN}, {"a": False}, {A, FOREIGN}),
        ({FOREIGN}, dict.fromkeys("abc", True), {FOREIGN}),
    ],
)
def test_records(before, verdicts, after):
    zone = Zone(before)
    reconcile(zone, [NAME], ADDRESSES, verdicts)
    assert zone == after


@pytest.mark.parametrize("output", ["", A, f"{A} 60\n{B} 60"])
def test_driver_that_changes_nothing_is_reported(output):
    state = reconcile(lambda _: output, [NAME], ADDRESSES, {"a": True, "b": False})
    assert state["published"] is None
    assert NAME in state["error"]


def simulate(observed, seconds=60, cut=(), offline="", names=(NAME,), intercept=lambda _name, _now: None):
    """The zone after some rounds. `cut`: pairs that cannot reach each other. `offline`: from the provider."""

    def fail(_arguments):
        raise CloudError("timed out")

    def driver(arguments):
        intercept(arguments[1], now)
        return zone(arguments)

    zone, settings = Zone({A, B, C}), {"peers": {}, "port": 0, "names": names, "addresses": ADDRESSES}
    hosts = {name: DnsFailover(settings | {"host": name}) for name in ADDRESSES}
    for now in range(-30, seconds, 2):
        for name, host in hosts.items():
            host._driver = fail if name in offline else driver
            reached = [other for other in hosts if now < 0 or {name, other} not in map(set, cut)]
            states = {other: UP if other in reached else DOWN for other in hosts}
            reports = {other: hosts[other].report() for other in reached if other != name}
            host.decide(states | (observed if now >= 0 else {}), reports, now)
            if host._updater:
                host._updater.join()
    return zone


def test_short_failure_changes_nothing_but_a_drain_does():
    assert simulate({"b": DOWN}, seconds=10) == {A, B, C}
    assert simulate({"b": DRAINED}, seconds=4) == {A, C}


def test_partitioned_host_is_removed_and_cannot_remove_the_others():
    assert simulate({}, cut=["ab", "ac"]) == {B, C}


def test_one_broken_link_changes_nothing():
    assert simulate({}, cut=["ab"]) == {A, B, C}


def test_next_host_takes_over_if_the_first_cannot_reach_the_provider():
    assert simulate({"c": DOWN}, offline="a") == {A, B}


def test_unmanaged_name_costs_one_call_a_minute():
    calls = Counter()

    def intercept(name, _now):
        calls[name] += 1
        if name != NAME:
            raise CloudError("no such zone")

    assert simulate({"c": DOWN}, 3600, names=["other.example", NAME], intercept=intercept) == {A, B}
    assert all(60 <= count < 70 for count in calls.values()), calls


def test_failover_waits_for_a_rate_limit():
    refused = []

    def intercept(_name, now):
        if 0 <= now < 300:
            refused.append(now)
            raise CloudError("`list` exited with 1: HTTP 429: slow down")

    names = [f"{number}.{NAME}" for number in range(5)]
    assert simulate({"c": DOWN}, 360, names=names, intercept=intercept) == {A, B}
    assert len(refused) == 5 * len(ADDRESSES)


@pytest.mark.parametrize(
    ("responding", "private_checks", "is_reported"),
    [(("10.",), False, True), (("10.",), True, False), (("10.", B), False, False), ((), False, False)],
)
def test_closed_public_port_is_reported(monkeypatch, responding, private_checks, is_reported):
    monkeypatch.setattr(
        dns_failover, "check", lambda address, _: UP if address.startswith(responding) else DOWN
    )
    report = {"ballot": {}, "records": dns_failover.UNKNOWN}
    monkeypatch.setattr(dns_failover.PeerGroup, "poll", lambda _, peers: dict.fromkeys(peers, report))
    settings = {"host": "c", "port": 0, "health_path": "/", "private_checks": private_checks}
    peers = {host: f"10.0.0.{number}" for number, host in enumerate(ADDRESSES)}
    host = DnsFailover(settings | {"peers": peers, "addresses": ADDRESSES})
    assert ["port 80" in host.run_round(now)["error"] for now in range(3)] == [False, False, is_reported]


@pytest.mark.parametrize(("records", "expected"), [([A, B], True), ([B], False), (["127.0.1.1"], True)])
def test_address_counts_as_published_unless_dns_has_only_others(monkeypatch, records, expected):
    def getaddrinfo(name, *_, **__):
        return [(0, 0, 0, "", (address, 0)) for address in (records if name == NAME else [name])]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    assert dns_lookup.may_resolve_to(NAME, A) == expected


@pytest.mark.parametrize(
    ("changes", "value"),
    [
        ({"dns_failover_provider": "cloudfare"}, "cloudfare"),
        ({"dns_failover_provider": "hooks/missing"}, "hooks/missing"),
        ({"dns_failover_secrets": {}}, "HETZNER_API_TOKEN"),
        ({"public_names": []}, "public_names"),
        ({"public_endpoint": FOREIGN}, "public_endpoint"),
        ({"ansible_host": "alias"}, "alias"),
        ({"accepts_public_traffic": False}, "not 2"),
    ],
)
def test_preflight(changes, value):
    valid = {"dns_failover_provider": "hetzner", "dns_failover_secrets": {"HETZNER_API_TOKEN": "t"}}
    valid |= {"public_names": [NAME], "ansible_host": A}
    cluster = Cluster({"a": valid | changes, "b": valid, "c": valid}, {"load_balancers": list("abc")})
    (problem,) = preflight.check(cluster)
    assert value in str(problem)


def changes_of(driver, responses, monkeypatch):
    """The requests other than GET with which a driver lists, adds B and removes A."""
    changes = []

    def call(method, path, body=None):
        if method != "GET":
            changes.append((method, path, body))
        return responses[path] if method == "GET" else {"action": {"status": "success", "error": None}}

    monkeypatch.setattr(driver, "call", call)
    for action, *arguments in (["list"], ["add", B, "300"], ["remove", A]):
        driver.main(action, NAME, "A", *arguments)
    return changes


def test_cloudflare(monkeypatch, capsys):
    record = {"name": NAME, "type": "A", "ttl": 1, "proxied": True}
    responses = {
        f"/zones?name={NAME}": {"result": []},
        "/zones?name=example.org": {"result": [{"id": "z"}]},
        f"/zones/z/dns_records?name.exact={NAME}&type=A": {
            "result": [record | {"id": "a", "content": A}, record | {"id": "c", "content": C}]
        },
    }
    assert changes_of(cloudflare, responses, monkeypatch) == [
        ("POST", "/zones/z/dns_records", record | {"content": B}),
        ("DELETE", "/zones/z/dns_records/a", None),
    ]
    assert capsys.readouterr().out == f"{A} 300\n{C} 300\n"


def test_hetzner(monkeypatch, capsys):
    responses = {
        f"/zones?name={NAME}": {"zones": []},
        "/zones?name=example.org": {"zones": [{"id": 7, "name": "example.org", "ttl": 300}]},
        "/zones/7/rrsets?name=shop&type=A": {
            "rrsets": [{"ttl": None, "records": [{"value": A}, {"value": C}]}]
        },
    }
    assert changes_of(hetzner, responses, monkeypatch) == [
        ("POST", "/zones/7/rrsets/shop/A/actions/add_records", {"records": [{"value": B}]}),
        ("POST", "/zones/7/rrsets/shop/A/actions/remove_records", {"records": [{"value": A}]}),
    ]
    assert capsys.readouterr().out == f"{A} 300\n{C} 300\n"


@pytest.mark.parametrize("driver", [cloudflare, hetzner])
def test_zone_is_looked_up_again_if_its_cache_is_stale_or_truncated(driver, monkeypatch, tmp_path):
    zones = iter("123")
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(driver, "zone_of", lambda _: next(zones))
    assert driver._cached_zone_of(NAME) == driver._cached_zone_of(NAME) == "1"
    (file,) = tmp_path.iterdir()
    os.utime(file, (0, 0))
    assert driver._cached_zone_of(NAME) == "2"
    file.write_text("")
    assert driver._cached_zone_of(NAME) == "3"
