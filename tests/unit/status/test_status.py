"""The findings and output of `bulkhead status`, with every part down in turn."""

import io
import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from cluster_fakes import (
    ADDRESSES,
    HOSTS,
    OLDER,
    RELEASE,
    TIERS,
    all_servers,
    cluster_of,
    facts,
    gone,
    inventory,
    statistics,
    tiers,
)
from finding_checks import codes, finding
from rich.console import Console

from bulkhead.cluster import patroni
from bulkhead.cluster.busy import Busy
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Inventory
from bulkhead.status import facts as gathering
from bulkhead.status.audit import Finding
from bulkhead.status.host_facts import Etcd, Facts, HostFacts, Release
from bulkhead.status.outside import AddressCheck
from bulkhead.status.render import render
from bulkhead.status.report import DEGRADED, HEALTHY, OUTAGE, View
from bulkhead.status.units import byte_count
from bulkhead.status.view import view
from tests.unit.cluster_fakes import ON_EVERY_HOST, parts_of


def see(gathered: Facts, environment: Inventory | None = None) -> View:
    return view(environment or inventory(), gathered)


def shown(report: View, width: int = 80) -> str:
    output = io.StringIO()
    render(report, Console(file=output, width=width, highlight=False))
    return output.getvalue()


def changed(node: str, **changes: Any) -> Facts:
    """A healthy cluster with one host changed."""
    healthy = facts()
    return facts(**{node: replace(healthy.nodes[node], **changes)})


def with_servers(change: Callable[[Any], Any], on: str = "lb1") -> Facts:
    return changed(on, haproxy=statistics([change(server) for server in all_servers()]))


def test_healthy_cluster() -> None:
    report = see(facts())
    assert report.findings == ()
    assert report.exit_code == HEALTHY
    text = shown(report)
    assert "HEALTHY" in text
    assert "8 of 8 hosts reachable" in text
    assert RELEASE in text


# --- virtual IPs ----------------------------------------


def owned(**owners: list[str]) -> Facts:
    """Facts in which these load balancers hold these addresses and no others."""
    healthy = facts()
    by_name = {entry["name"]: entry["address"] for entry in ADDRESSES}
    nodes = {
        name: replace(
            healthy.nodes[name],
            addresses=frozenset(by_name[address] for address, holders in owners.items() if name in holders),
        )
        for name in HOSTS["load_balancers"]
    }
    return facts(**nodes)


def test_vip_split_brain() -> None:
    report = see(owned(public1=["lb1", "lb2"], public2=["lb2"], internal=["lb1"]))
    problem = finding(report, "vip_split_brain", "public1", "lb1 and lb2")
    assert problem.outage
    assert "lb2" in str(problem.hint) or "192.0.2.12" in problem.hint
    assert report.exit_code == OUTAGE
    assert "2 OWNERS: lb1 lb2" in shown(report)


def test_unassigned_vip() -> None:
    report = see(owned(public1=["lb1"], public2=["lb2"]))
    assert finding(report, "vip_unassigned", "internal").outage
    assert "NO OWNER" in shown(report)


def test_failed_over_vip() -> None:
    report = see(owned(public1=["lb1"], public2=["lb1"], internal=["lb1"]))
    problem = finding(report, "vip_failed_over", "public2")
    assert not problem.outage
    assert problem.hint == "bulkhead lb.failback"
    assert report.exit_code == DEGRADED


def test_dead_load_balancer_is_one_finding() -> None:
    healthy = facts()
    everything = frozenset(entry["address"] for entry in ADDRESSES)
    report = see(facts(lb2=gone("lb2"), lb1=replace(healthy.nodes["lb1"], addresses=everything)))
    assert codes(report) == [("host_unreachable", "lb2")]
    assert report.exit_code == DEGRADED
    assert "preferred: lb2" in shown(report)


def test_vip_on_an_unreachable_load_balancer() -> None:
    report = see(facts(lb2=gone("lb2")))
    problem = finding(report, "vip_owner_unknown", "public2")
    assert not problem.outage
    unanswered = replace(facts(lb2=gone("lb2")), responses={"public2": AddressCheck(None, 3000, "timed out")})
    assert finding(see(unanswered), "vip_unreachable", "public2").outage


def test_failing_endpoint() -> None:
    report = see(
        replace(
            facts(),
            responses={
                "public1": AddressCheck(503, 5),
                "public2": AddressCheck(None, 9, "connection refused"),
            },
        )
    )
    assert finding(report, "endpoint_failing", "public1", "503").outage
    refused = finding(report, "endpoint_failing", "public2", "connection refused")
    assert refused.hint == "curl -vk https://192.0.2.102/readyz"


# --- load balancers ----------------------------------------


def test_cloud_load_balancer_is_the_public_endpoint() -> None:
    internal = {"name": "internal", "address": "198.51.100.103", "kind": "internal", "owner": "lb1"}
    cloud = inventory(virtual_addresses=[internal], public_endpoint="nlb.example")
    assert cloud.public_addresses == ["nlb.example"]
    good, bad = AddressCheck(200, 5), AddressCheck(None, 9, "timed out")
    row = see(replace(facts(), responses={"public": good}), cloud).addresses[0]
    assert (row.address, row.owners, row.wanted) == ("nlb.example", ("the cloud",), "the cloud")
    report = see(replace(facts(), responses={"public": bad}), cloud)
    assert finding(report, "endpoint_failing", "public", "timed out")


def test_unresponsive_haproxy() -> None:
    report = see(changed("lb1", alive=False, haproxy=None, unknown={"haproxy": "timed out"}))
    assert finding(report, "haproxy_unresponsive", "lb1")


def test_a_stopped_haproxy() -> None:
    services = {"haproxy.service": "inactive", "keepalived.service": "active"}
    report = see(changed("lb1", alive=False, haproxy=None, services=services, addresses=frozenset()))
    assert (
        "sudo systemctl start haproxy.service"
        in finding(report, "service_stopped", "lb1", "haproxy.service").hint
    )
    # It is not eligible to hold them, so failback must not be suggested.
    assert all("failback" not in problem.hint for problem in report.findings)


def test_released_vip_and_leftover_hold() -> None:
    given_up = finding(see(changed("lb2", given_up=("public1",))), "vip_released", "lb2", "public1")
    assert "logs lb2 --unit bulkhead-address-guard" in given_up.hint
    problem = finding(see(changed("lb2", holds=("public1",))), "vip_blocked", "lb2", "public1")
    assert "rm /run/keepalived/hold/public1" in problem.hint


def test_all_load_balancers_unreachable() -> None:
    nodes = {name: gone(name) for name in HOSTS["load_balancers"]}
    responses = {name: AddressCheck(None, 3000, "timed out") for name in ("public1", "public2")}
    report = see(replace(facts(**nodes), responses=responses))
    assert report.exit_code == OUTAGE
    assert "no load balancer reports its servers" in shown(report)


# --- pools ----------------------------------------


def test_a_server_that_is_down_everywhere() -> None:
    def down(server: Any) -> Any:
        return (
            replace(server, health="down")
            if (server.backend, server.name) == ("pool_web", "app2")
            else server
        )

    healthy = facts()
    servers = statistics([down(server) for server in all_servers()])
    nodes = {name: replace(healthy.nodes[name], haproxy=servers) for name in HOSTS["load_balancers"]}
    report = see(facts(**nodes))
    problem = finding(report, "server_down", "app2", "pool web")
    assert not problem.outage
    assert "forge-web@*" in problem.hint


def test_load_balancers_that_disagree() -> None:
    def drained(server: Any) -> Any:
        return (
            replace(server, drained=True) if (server.backend, server.name) == ("pool_api", "app1") else server
        )

    report = see(with_servers(drained))
    problem = finding(report, "server_state_mismatch", "app1", "drained on lb1, up on lb2", "pool api")
    assert problem.hint == "bulkhead undrain app1 --pool api"


def test_server_missing_from_a_load_balancer() -> None:
    known = [server for server in all_servers() if (server.backend, server.name) != ("pool_web", "app2")]
    report = see(changed("lb2", haproxy=statistics(known)))
    problem = finding(report, "server_state_mismatch", "app2", "up on lb1, missing on lb2", "pool web")
    assert problem.hint == "bulkhead converge load_balancers --limit lb2"


def test_a_pool_without_servers_is_an_outage() -> None:
    report = see(
        with_servers(
            lambda server: replace(server, health="down") if server.backend == "pool_web" else server
        )
    )
    assert finding(report, "pool_down", "web", "on lb1").outage


def test_pool_of_unreachable_servers_is_an_outage() -> None:
    down = statistics([replace(server, health="down") for server in all_servers()])
    healthy = facts()
    balancers = {name: replace(healthy.nodes[name], haproxy=down) for name in HOSTS["load_balancers"]}
    report = see(facts(**balancers, **{name: gone(name) for name in HOSTS["app_servers"]}))
    assert finding(report, "pool_down", "web,api").outage


def test_degraded_pool() -> None:
    environment = inventory(
        application={
            "name": "forge",
            "pools": {"web": {"kind": "http", "min_healthy": 2}},
            "health": {"ready": "/r"},
        }
    )
    one_down = with_servers(
        lambda server: replace(server, health="down") if server.name == "app2" else server
    )
    assert not finding(see(one_down, environment), "pool_degraded", "web", "minimum 2").outage


def test_servers_of_a_dead_host_are_not_reported_separately() -> None:
    def down(server: Any) -> Any:
        return replace(server, health="down") if server.name == "app2" else server

    healthy = facts()
    servers = statistics([down(server) for server in all_servers()])
    nodes = {name: replace(healthy.nodes[name], haproxy=servers) for name in HOSTS["load_balancers"]}
    report = see(facts(app2=gone("app2"), **nodes))
    assert len(report.findings) == 1
    assert finding(report, "host_unreachable", "app2")


# --- PostgreSQL and etcd ----------------------------------------


def test_no_primary() -> None:
    nodes = {
        name: replace(
            facts().nodes[name],
            patroni=patroni.PatroniState("replica", "running", cluster_of(["db1", "db2"], None)),
        )
        for name in HOSTS["databases"]
    }
    report = see(facts(**nodes))
    assert finding(report, "postgres_no_primary", "example").outage
    assert "NO PRIMARY" in shown(report)


def without_primary(standbys: tuple[str, ...], votes: int, running: list[str]) -> View:
    """The primary db1 is down; PostgreSQL runs on these of the others, and etcd on both."""
    watch = patroni.Watch(quorum=patroni.Quorum("db1", standbys, votes))
    standby_view = patroni.PatroniState("replica", "running", cluster_of(running, None), watch)
    nodes = {name: replace(facts().nodes[name], patroni=standby_view) for name in ("db2", "db3")}
    return see(facts(db1=gone("db1"), **nodes))


def test_primary_without_sync_standby_offers_recovery_or_failover() -> None:
    report = without_primary((), 0, ["db2", "db3"])
    back = finding(report, "postgres_no_primary_unsynced", "example", "db1")
    assert back.hint == ssh_command(inventory().host("db1"))
    other = finding(report, "postgres_failover_possible", "db2")
    assert other.hint.endswith("sudo patronictl failover --candidate db2 --force")
    assert back.outage
    assert other.outage


def test_synchronous_standbys_fail_over() -> None:
    report = without_primary(("db2", "db3"), 1, ["db2", "db3"])
    assert finding(report, "postgres_no_primary_election", "example").outage
    assert not any("failover" in problem.hint for problem in report.findings)


def test_missing_voter_is_named() -> None:
    report = without_primary(("db2", "db3"), 1, ["db3"])
    assert finding(report, "postgres_no_primary_unsynced", "example", "db1 or db2")


def test_stale_primary_is_ignored_without_etcd() -> None:
    old = patroni.PatroniState("replica", "running", cluster_of(HOSTS["databases"], "db2"))
    report = see(
        facts(db1=replace(facts().nodes["db1"], patroni=old, etcd=None), db2=gone("db2"), db3=gone("db3"))
    )
    assert finding(report, "postgres_no_primary_etcd", "example").outage
    assert "postgres_primary_unreachable" not in dict(codes(report))


def standby(state: str, **watch: Any) -> View:
    """The primary sees db2 in this state, and db2's watch program reports `watch`."""
    cluster = cluster_of(HOSTS["databases"])
    members = tuple(
        replace(member, state=state) if member.name == "db2" else member for member in cluster.members
    )
    cluster = replace(cluster, members=members)
    leader = patroni.PatroniState(
        "primary", "running", cluster, patroni.Watch(clones={"db2": (3 * 10**9, 12 * 10**9)})
    )
    own = patroni.PatroniState("replica", "running", cluster, patroni.Watch(**watch))
    nodes = {"db1": leader, "db2": own}
    return see(facts(**{name: replace(facts().nodes[name], patroni=node) for name, node in nodes.items()}))


@pytest.mark.parametrize(
    ("importing", "code", "hint"),
    [
        ("copied", "postgres_import_unfinished", "bulkhead db.import   # shows the next step"),
        ("switched", "postgres_import_cleanup_due", "bulkhead db.import --finish"),
    ],
)
def test_unfinished_import(importing: str, code: str, hint: str) -> None:
    watch = patroni.parse({}, {}, {"import": importing}).watch
    node = facts().nodes["db1"]
    assert node.patroni
    report = see(facts(db1=replace(node, patroni=replace(node.patroni, watch=watch))))
    assert finding(report, code, "example").hint == hint


REMOVED = "requested WAL segment 000000040000000000000009 has already been removed"


@pytest.mark.parametrize(
    ("watch", "code", "hint"),
    [
        ({"error": "password authentication failed"}, "replication_login_refused", "converge databases"),
        ({"error": "No space left on device"}, "replication_disk_full", "df -h /var/lib/postgresql"),
        ({"error": REMOVED}, "replication_wal_removed", "bulkhead status"),
        ({"error": REMOVED, "not_cloned": "another clone"}, "replication_wal_removed", "bulkhead status"),
        ({"error": REMOVED, "not_cloned": "paused"}, "replication_wal_removed", "resume --wait"),
        (
            {"error": REMOVED, "not_cloned": "own rows"},
            "replication_diverged",
            "sudo patronictl reinit example db2 --force --wait",
        ),
        ({"error": "connection reset"}, "replication_stopped", "logs db2 --unit patroni"),
        ({}, "replication_stopped", "logs db2 --unit patroni"),
    ],
)
def test_a_standby_that_runs_and_does_not_stream(watch: dict[str, str], code: str, hint: str) -> None:
    report = standby("running", **watch)
    assert finding(report, code, "db2", "db1", watch.get("error", "").replace(REMOVED, "")).hint.endswith(
        hint
    )
    assert len(report.findings) == 1


def test_clone_progress_is_shown() -> None:
    assert finding(standby("creating replica"), "replication_cloning", "db2", "3.0 GB of 12 GB")


def test_unreachable_databases_have_an_unknown_state() -> None:
    report = see(facts(**{name: gone(name) for name in HOSTS["databases"]}))
    assert finding(report, "postgres_unreachable", "example").outage
    assert finding(report, "ledger_unreachable", "example")
    assert not any(code.startswith("postgres_no_primary") for code, _ in codes(report))


def test_postgres_split_brain() -> None:
    report = see(
        changed(
            "db2",
            patroni=patroni.PatroniState("primary", "running", cluster_of(["db1", "db2", "db3"], "db2")),
        )
    )
    assert finding(report, "postgres_split_brain", "db1,db2").outage


def test_primary_unreachable_only_from_the_controller() -> None:
    report = see(facts(db1=gone("db1")))
    assert not finding(report, "postgres_primary_unreachable", "db1").outage
    assert "unreachable" in shown(report)


def test_lost_standby_is_one_finding() -> None:
    report = see(facts(db3=gone("db3")))
    assert len(report.findings) == 1
    assert report.exit_code == DEGRADED


def test_replication_lag() -> None:
    cluster = cluster_of(["db1", "db2", "db3"])
    late = replace(cluster.members[2], lag_bytes=200_000_000)
    cluster = replace(cluster, members=(*cluster.members[:2], late))
    report = see(changed("db1", patroni=patroni.PatroniState("primary", "running", cluster)))
    assert finding(report, "replication_lag", "db3", "200 MB")


def test_no_synchronous_standby() -> None:
    cluster = cluster_of(["db1", "db2", "db3"])
    alone = tuple(
        replace(member, role="replica") if not member.is_primary else member for member in cluster.members
    )
    report = see(
        changed("db1", patroni=patroni.PatroniState("primary", "running", replace(cluster, members=alone)))
    )
    assert finding(report, "postgres_no_sync_standby", "example")


def test_paused_patroni() -> None:
    cluster = replace(cluster_of(["db1", "db2", "db3"]), paused=True)
    report = see(changed("db1", patroni=patroni.PatroniState("primary", "running", cluster)))
    assert "resume" in finding(report, "patroni_paused", "example").hint
    assert "PAUSED" in shown(report)


def test_unresponsive_patroni() -> None:
    report = see(changed("db2", patroni=None, unknown={"patroni": "connection refused"}))
    assert finding(report, "patroni_unresponsive", "db2", "connection refused")


def test_service_not_installed() -> None:
    report = see(changed("app1", services={"request-queue.service": "not installed"}))
    problem = finding(report, "service_not_installed", "app1", "request-queue.service")
    assert problem.hint == "bulkhead converge"


@pytest.mark.parametrize(("host", "code"), [("db1", "pgbouncer_down"), ("db2", "service_stopped")])
def test_a_stopped_pgbouncer_is_an_outage_on_the_primary(host: str, code: str) -> None:
    problem = finding(see(changed(host, services={"pgbouncer.service": "inactive"})), code, host)
    assert problem.outage == (host == "db1")
    assert problem.hint.endswith("sudo systemctl start pgbouncer.service")


def test_stopped_patroni_is_one_finding() -> None:
    services = {"patroni.service": "inactive", "etcd.service": "active"}
    report = see(changed("db2", patroni=None, unknown={"patroni": "Connection refused"}, services=services))
    assert report.findings == (finding(report, "service_stopped", "db2", "patroni.service"),)


def test_misrouted_writes() -> None:
    report = see(changed("lb1", haproxy=statistics(all_servers(leader="db2"))))
    assert finding(report, "postgres_primary_misrouted", "db1", "down on lb1, up on lb2").outage
    assert finding(report, "postgres_primary_misrouted", "db2").outage


def test_unhealthy_etcd_member() -> None:
    report = see(changed("db2", etcd=Etcd(False, False, "NOSPACE")))
    assert finding(report, "etcd_unhealthy", "db2", "NOSPACE")
    assert "etcd_no_quorum" not in dict(codes(report))


def test_etcd_without_quorum() -> None:
    report = see(facts(db2=gone("db2"), db3=gone("db3")))
    assert finding(report, "etcd_no_quorum", "example", "1 of 3")


def test_a_survivor_whose_patroni_hangs_can_be_promoted() -> None:
    survivor = replace(facts().nodes["db1"], patroni=None, has_data=True, late={"patroni": 5})
    report = see(facts(db1=survivor, db2=gone("db2"), db3=gone("db3")))
    assert "bulkhead db.promote db1" in [problem.hint for problem in report.findings]


# --- logins ----------------------------------------


def test_refused_logins_are_one_finding() -> None:
    reasons = {"database_login": 'password authentication failed for user "forge"'}
    healthy = facts()
    refused = {name: replace(healthy.nodes[name], refused=reasons) for name in ("app1", "app2")}
    (problem,) = see(facts(**refused)).findings
    assert (problem.code, problem.subject) == ("database_login_refused", "app1,app2")
    assert reasons["database_login"] in problem.what
    assert problem.hint == "bulkhead converge"
    assert problem.outage


def test_a_busy_pool_is_one_finding_with_its_slowest_paths() -> None:
    healthy = facts()
    first = {"web": Busy(waiting=3, seconds=250.4, slowest=(("/reports/", 10, 12.0), ("/search/", 2, 1.5)))}
    second = {"web": Busy(waiting=4, seconds=20.0, slowest=(("/search/", 100, 2.0),))}
    report = see(
        facts(
            app1=replace(healthy.nodes["app1"], busy=first), app2=replace(healthy.nodes["app2"], busy=second)
        )
    )
    slowest = "/search/ (2.0 s, 102 times), /reports/ (12.0 s, 10 times)"
    assert finding(report, "pool_saturated", "web", "4 min", "7 requests", slowest)
    assert report.exit_code == DEGRADED
    assert report.data()["busy"]["web"]["waiting"] == 7


# --- releases and units ----------------------------------------


def test_nothing_is_deployed_yet() -> None:
    nodes = {
        name: replace(facts().nodes[name], release=Release(None, None, {})) for name in HOSTS["app_servers"]
    }
    down = {
        name: replace(
            facts().nodes[name],
            haproxy=statistics(
                [
                    replace(server, health="down") if server.backend.startswith("pool_") else server
                    for server in all_servers()
                ]
            ),
        )
        for name in HOSTS["load_balancers"]
    }
    report = see(facts(**nodes, **down))
    assert codes(report) == [("release_missing", "example")]
    assert report.findings[0].hint == "bulkhead deploy"


def test_hosts_on_different_releases() -> None:
    running = {pool: {OLDER: "active/running"} for pool in ("web", "api")}
    report = see(changed("app2", release=Release(OLDER, None, running)))
    assert finding(report, "release_mismatch", "example", f"{RELEASE} on app1", f"{OLDER} on app2")


def test_a_pool_that_does_not_run_the_current_release() -> None:
    running = {"web": {RELEASE: "active/running"}, "api": {OLDER: "active/running"}}
    report = see(changed("app2", release=Release(RELEASE, OLDER, running)))
    assert finding(report, "pool_release_outdated", "app2", "api", RELEASE)
    assert f"api: {OLDER}" in shown(report)


def test_failed_units() -> None:
    report = see(changed("builder1", failed_units=("apt-daily.service", "x.service")))
    assert (
        "systemctl status apt-daily.service"
        in finding(report, "unit_failed", "builder1", "apt-daily.service, x.service").hint
    )
    assert "apt-daily.service, x.service" in shown(report)


def starting(**states: str) -> list[Finding]:
    """Findings of databases whose etcd is in these states; the others run it."""
    nodes = {
        name: replace(facts().nodes[name], services={"etcd.service": state, "patroni.service": "active"})
        for name, state in states.items()
    }
    return [problem for problem in see(facts(**nodes)).findings if problem.code.startswith("service_")]


def test_service_awaiting_quorum_has_no_start_hint() -> None:
    waits, *others = starting(db1="activating", db2="inactive", db3="inactive")
    assert (waits.code, waits.subject) == ("service_awaits_quorum", "db1")
    assert "db2 and db3" in waits.what
    assert waits.hint.startswith("ssh ")
    assert "192.0.2.16" in waits.hint, "the address of db2, which has to come back first"
    assert ["systemctl start" in problem.hint for problem in others] == [True, True]
    (alone,) = starting(db1="activating")
    assert (alone.code, alone.subject) == ("service_starting", "db1")
    assert "bulkhead logs db1" in alone.hint


def test_slow_host_is_a_timeout() -> None:
    """A busy host may time out on every part. That gives one line, and no advice to repair anything."""
    late = dict.fromkeys(("release", "units"), 2.5)
    errors = dict.fromkeys(late, "no response within 2.5 s")
    report = see(changed("app1", release=None, failed_units=None, unknown=errors, late=late))
    problem = finding(report, "host_timeout", "app1", "2.5 s")
    assert report.findings == (problem,)
    assert problem.hint.startswith("ssh ")
    assert problem.hint.endswith(" uptime")
    assert problem.late
    text = shown(report)
    assert "CLIENTS AFFECTED" not in text
    assert "HEALTHY" not in text


@pytest.mark.parametrize(("part", "code"), [("patroni", "patroni_unresponsive"), ("etcd", "etcd_unhealthy")])
def test_service_timeout_differs_from_refusal(part: str, code: str) -> None:
    silent: dict[str, Any] = {part: None, "unknown": {part: "connection refused"}}
    (problem,) = see(changed("db2", **silent)).findings
    assert (problem.code, problem.subject) == (code, "db2")
    assert not problem.late
    (problem,) = see(changed("db2", **silent, late={part: 2.5})).findings
    assert (problem.code, problem.subject) == ("service_timeout", "db2")
    assert part in problem.what
    assert problem.late


def test_brokers_that_time_out_are_not_reported_as_down() -> None:
    healthy = facts(TIERS)
    silent: dict[str, Any] = {"broker": None, "metrics": None, "late": {"members": 1.0}}
    nodes = {name: replace(healthy.nodes[name], **silent) for name in TIERS["brokers"]}
    report = view(tiers(), facts(TIERS, **nodes))
    assert codes(report) == [("service_timeout", name) for name in TIERS["brokers"]]


def test_ssh_timeout_is_a_host_timeout() -> None:
    silent = HostFacts(host="app1", unreachable="no response within 3.5 s.", late={"host": 3.5})
    assert codes(see(facts(app1=silent))) == [("host_timeout", "app1")]


def test_nothing_is_down_when_all_hosts_time_out() -> None:
    """This machine is busy, so the missing responses say nothing about the cluster."""
    names = [name for members in TIERS.values() for name in members]
    nodes = {name: HostFacts(host=name, unreachable="late", late={"host": 10.0}) for name in names}
    report = view(tiers(), facts(TIERS, **nodes))
    assert codes(report) == [("host_timeout", ",".join(names))]
    assert "SOME CHECKS TIMED OUT" in shown(report)


@pytest.mark.parametrize("part", ["host", "patroni"])
def test_primary_that_times_out_is_unknown(part: str) -> None:
    late = HostFacts(host="db1", unreachable="late", late={"host": 3.5})
    if part == "patroni":
        late = replace(facts().nodes["db1"], patroni=None, late={"patroni": 2.5})
    report = see(facts(db1=late))
    assert [finding.severity for finding in report.findings] == ["unknown"]
    assert "NO PRIMARY" not in shown(report)
    assert "primary unknown" in shown(report)


def test_etcd_timeouts_are_not_a_loss_of_quorum() -> None:
    late = {name: replace(facts().nodes[name], etcd=None, late={"etcd": 2.5}) for name in ("db2", "db3")}
    assert codes(see(facts(**late))) == [("service_timeout", "db2"), ("service_timeout", "db3")]


def test_vips_of_a_slow_load_balancer_have_an_unknown_owner() -> None:
    report = see(facts(lb1=HostFacts(host="lb1", unreachable="late", late={"host": 3.5})))
    assert codes(report) == [("host_timeout", "lb1")]
    assert "NO OWNER" not in shown(report)


def test_unresponsive_systemd() -> None:
    report = see(
        changed("app1", failed_units=None, unknown={"units": "systemctl did not respond within 2.5 s"})
    )
    assert finding(report, "systemd_unresponsive", "app1")


# --- all of them down ----------------------------------------


@pytest.mark.parametrize("name", [name for members in HOSTS.values() for name in members])
def test_any_unreachable_host_is_named_with_a_hint(name: str) -> None:
    report = see(facts(**{name: gone(name)}))
    assert finding(report, "host_unreachable", name).hint.startswith("ssh ")
    assert "7 of 8 hosts reachable" in shown(report)


def test_every_host_down() -> None:
    nodes = {name: gone(name) for members in HOSTS.values() for name in members}
    responses = {name: AddressCheck(None, 3000, "timed out") for name in ("public1", "public2")}
    report = see(replace(facts(**nodes), responses=responses))
    assert report.exit_code == OUTAGE
    text = shown(report)
    assert "0 of 8 hosts reachable" in text
    assert "no application server is reachable" in text
    assert "unknown: no host is reachable" in text
    assert finding(report, "all_hosts_unreachable", "example", "lb1: no SSH session")


def test_every_part_unknown() -> None:
    nodes = {
        name: HostFacts(
            host=name,
            unknown=dict.fromkeys(parts_of(inventory(), host)[0], "no response within 2.5 s"),
        )
        for name, host in inventory().everyone.items()
    }
    report = see(facts(**nodes))
    assert report.exit_code == OUTAGE
    shown(report)


def test_lab_hint_is_lab_up() -> None:
    environment = inventory(lab_name="bulkhead-lab", lab_state="/somewhere/.lab")
    report = see(facts(app1=gone("app1")), environment)
    assert finding(report, "host_unreachable", "app1").hint == "bulkhead lab.up"


# --- screens ----------------------------------------


def worst() -> View:
    """A screen with long lines."""
    broken = facts(db3=gone("db3"), app2=gone("app2"))
    return see(
        replace(
            broken,
            responses={
                "public1": AddressCheck(503, 5),
                "public2": AddressCheck(None, 9, "connection refused"),
            },
        )
    )


@pytest.mark.parametrize("width", [80, 100, 200])
def test_no_line_is_wider_than_the_terminal(width: int) -> None:
    for report in (see(facts()), worst()):
        commands = {f"   {finding.hint}" for finding in report.findings}
        lines = [line for line in shown(report, width).splitlines() if line not in commands]
        assert max(len(line.rstrip()) for line in lines) <= width


def test_a_command_is_never_broken_into_lines() -> None:
    environment = inventory(ansible_ssh_private_key_file="/a/very/long/path/" + "x" * 80)
    report = see(facts(db3=gone("db3")), environment)
    assert report.findings[0].hint in shown(report)


def test_screen_of_80_columns_truncates_nothing() -> None:
    text = shown(see(facts()))
    for expected in (
        "public1",
        "192.0.2.101",
        "responds in 12 ms",
        "quorum standby",
        "streaming",
        "on lb2",
        RELEASE,
    ):
        assert expected in text


def test_each_finding_has_its_command_below_it() -> None:
    environment = inventory(lab_name="bulkhead-lab", lab_state="/somewhere/.lab")
    text = shown(see(facts(app1=gone("app1"), app2=gone("app2")), environment))
    lines = [line.strip() for line in text.splitlines()]
    assert lines.count("bulkhead lab.up") == 2
    app2 = next(index for index, line in enumerate(lines) if line.startswith("! app2"))
    assert lines.index("bulkhead lab.up") < app2


def test_without_a_terminal_there_is_no_colour() -> None:
    assert "\x1b" not in shown(worst())


def test_database_only_cluster_shows_only_its_section() -> None:
    alone = {"databases": HOSTS["databases"]}
    report = see(
        replace(facts(), nodes={name: facts().nodes[name] for name in HOSTS["databases"]}, responses={}),
        inventory(alone, virtual_addresses=[]),
    )
    text = shown(report)
    assert report.exit_code == HEALTHY
    assert "DATABASE" in text
    assert not [title for title in ("ADDRESSES", "POOLS", "RELEASES") if title in text]


def test_two_hundred_servers_fit_one_screen() -> None:
    many = {**HOSTS, "app_servers": [f"app{number}" for number in range(200)]}
    healthy = facts(many)
    servers = [
        replace(server, health="down") if (server.backend, server.name) == ("pool_web", "app7") else server
        for server in all_servers(many)
    ]
    nodes = {
        name: replace(healthy.nodes[name], haproxy=statistics(servers)) for name in HOSTS["load_balancers"]
    }
    text = shown(see(facts(many, **nodes), inventory(many)))
    assert len(text.splitlines()) < 45
    assert "199 up" in text
    assert "app7" in text


def test_json_output() -> None:
    data = json.loads(json.dumps(worst().data()))
    assert data["exit_code"] == OUTAGE
    assert data["unreachable"].keys() == {"db3", "app2"}
    assert data["addresses"][0]["owners"] == ["lb1"]


@pytest.mark.parametrize(
    ("count", "expected"), [(None, "?"), (0, "0 B"), (999, "999 B"), (16_384, "16 kB"), (2_500_000, "2.5 MB")]
)
def test_byte_counts(count: int | None, expected: str) -> None:
    assert byte_count(count) == expected


# --- parsing the probe's output ----------------------------------------


def test_a_probe_of_a_database() -> None:
    node = gathering.parse_node(
        "db1",
        {
            "parts": {
                "units": {"failed": ["x.service"], "services": {"etcd.service": "active"}},
                "etcd": {
                    "health": {"health": "true", "reason": ""},
                    "leads": True,
                },
                "patroni": {"member": {"role": "primary", "state": "running"}, "cluster": {"members": []}},
            },
            "errors": {},
        },
    )
    assert node.failed_units == ("x.service",)
    assert node.etcd == Etcd(healthy=True, is_leader=True, reason="")
    assert node.patroni is not None
    assert node.patroni.writable


def test_unparsable_fact_leaves_the_others_intact() -> None:
    parts = {"units": {"failed": [], "services": {}}, "etcd": {"health": "nonsense"}, "release": []}
    node = gathering.parse_node("app1", {"parts": parts, "errors": {"patroni": "connection refused"}})
    assert node.failed_units == ()
    assert node.etcd is None
    assert node.unknown.keys() == {"etcd", "release", "patroni"}


def test_no_critical_queues_differs_from_unknown() -> None:
    assert gathering.parse_node("mq1", {"parts": {"critical": []}, "errors": {}}).critical == frozenset()
    silent = gathering.parse_node("mq1", {"parts": {}, "errors": {"critical": "no response within 1 s"}})
    assert silent.critical is None


def test_unresponsive_haproxy_is_not_alive() -> None:
    assert gathering.parse_node("lb1", {"parts": {}, "errors": {"alive": "refused"}}).alive is False
    assert gathering.parse_node("app1", {"parts": {}, "errors": {}}).alive is None


def test_each_group_is_probed_for_its_services() -> None:
    environment = inventory()
    everywhere = ["units", "disks", "certificates", "version", "fence", "uploads_journal", "firewall"]
    common = set(ON_EVERY_HOST)
    parts, services = parts_of(environment, environment.host("builder1"))
    assert (parts, set(services)) == (everywhere, common)
    parts, services = parts_of(environment, environment.host("lb1"))
    assert "haproxy" in parts
    assert set(services) - common == {
        "haproxy.service",
        "keepalived.service",
        "bulkhead-address-guard.service",
    }
