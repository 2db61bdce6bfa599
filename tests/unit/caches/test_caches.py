"""The cache on the screen of `bulkhead status`."""

from dataclasses import replace

from cluster_fakes import HOSTS, all_servers, facts, gone, inventory, server, statistics
from finding_checks import codes

from bulkhead.cluster import valkey
from bulkhead.config.inventory import Inventory
from bulkhead.status.host_facts import Facts, HostFacts
from bulkhead.status.view import view

WITH_CACHES = {**HOSTS, "caches": ["cache1", "cache2"]}
PRIMARY = valkey.CacheMember(True, "", True, 10**8, 5 * 10**8, "192.0.2.19")
REPLICA = replace(PRIMARY, is_primary=False, follows="192.0.2.19")
RUNNING = {"valkey-server.service": "active", "valkey-watch.service": "active"}


def with_caches() -> Inventory:
    return inventory(WITH_CACHES)


def seen(first: valkey.CacheMember | None = PRIMARY, second: valkey.CacheMember | None = REPLICA) -> Facts:
    """A healthy cluster with these members. The load balancers use cache1."""
    servers = [*all_servers(), server("valkey", "cache1"), server("valkey", "cache2", "down")]
    gathered = facts(WITH_CACHES)
    changes = {
        name: replace(gathered.nodes[name], haproxy=statistics(servers)) for name in HOSTS["load_balancers"]
    }
    members = {
        name: HostFacts(host=name, failed_units=(), services=RUNNING, cache=member)
        for name, member in (("cache1", first), ("cache2", second))
    }
    return facts(WITH_CACHES, **changes, **members)


def test_healthy_cache_has_no_findings() -> None:
    status = view(with_caches(), seen())
    assert codes(status) == []
    assert [(row.name, row.role, row.state) for row in status.caches] == [
        ("cache1", "primary", "serves"),
        ("cache2", "replica", "in sync"),
    ]
    (pool,) = (pool for pool in status.pools if pool.name == "cache")
    assert [set(row.states.values()) for row in pool.servers] == [{"up"}, {"standby"}]


def test_an_inventory_without_caches_shows_none() -> None:
    status = view(inventory(), facts())
    assert status.caches == ()
    assert "cache" not in [pool.name for pool in status.pools]


def test_a_cache_without_a_primary() -> None:
    status = view(
        with_caches(), seen(replace(REPLICA, in_sync=False, primary=""), replace(REPLICA, primary=""))
    )
    assert ("cache_no_primary", "example") in codes(status)


def test_cache_without_primary_or_etcd() -> None:
    blind = replace(REPLICA, in_sync=False, primary=None)
    assert ("cache_no_primary_etcd", "example") in codes(view(with_caches(), seen(blind, blind)))


def test_two_primaries_are_split_brain() -> None:
    problems = codes(view(with_caches(), seen(PRIMARY, PRIMARY)))
    assert ("cache_split_brain", "cache1,cache2") in problems
    assert ("cache_misrouted", "cache2") in problems


def test_a_replica_without_data() -> None:
    (problem,) = codes(view(with_caches(), seen(second=replace(REPLICA, in_sync=False))))
    assert problem == ("cache_replica_unsynced", "cache2")


def test_a_dead_replica_is_one_problem() -> None:
    gathered = seen()
    nodes = {**gathered.nodes, "cache2": gone("cache2")}
    (problem,) = codes(view(with_caches(), replace(gathered, nodes=nodes)))
    assert problem == ("host_unreachable", "cache2")


def test_a_refused_login_is_no_outage() -> None:
    gathered = seen()
    refused = replace(gathered.nodes["app1"], refused={"cache_login": "WRONGPASS"})
    (finding,) = view(with_caches(), replace(gathered, nodes={**gathered.nodes, "app1": refused})).findings
    assert (finding.code, finding.tier, finding.subject) == ("cache_login_refused", "caches", "app1")
    assert "WRONGPASS" in finding.what
    assert not finding.outage
