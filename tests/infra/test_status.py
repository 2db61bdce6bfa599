"""Compares `bulkhead status` on a healthy cluster with the cluster's own state. Changes nothing."""

import subprocess
from collections.abc import Callable
from typing import Any

import pytest

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.status.facts import probe_hosts
from tests.logins import refused_logins

Fab = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def status(healthy_report: Callable[[str], dict[str, Any]]) -> dict[str, Any]:
    return healthy_report("status")


def test_cluster_is_healthy(status: dict[str, Any]) -> None:
    assert status["exit_code"] == 0
    assert status["unreachable"] == {}


def test_status_reports_the_selected_environment(status: dict[str, Any], inventory: Inventory) -> None:
    assert status["environment"] == inventory.environment_name
    assert status["host_count"] == len(inventory.everyone)


def test_every_vip_is_on_its_configured_owner(status: dict[str, Any], inventory: Inventory) -> None:
    owners = {row["name"]: row["owners"] for row in status["addresses"]}
    assert owners == {address.name: [address.owner] for address in inventory.virtual_addresses}


def test_every_public_vip_responds(
    outside: Any, public_addresses: list[VirtualAddress], inventory: Inventory
) -> None:
    path = inventory.application["health"]["ready"]
    for address in public_addresses:
        assert outside.get(path, address=address.address).status == 200, address.name


def test_every_load_balancer_sees_every_server_up(status: dict[str, Any], inventory: Inventory) -> None:
    balancers = {host.name for host in inventory.hosts("load_balancers")}
    servers = {host.name for host in inventory.hosts("app_servers")}
    pools = {pool["name"]: pool["servers"] for pool in status["pools"]}
    for name in inventory.application["pools"]:
        assert {server["name"] for server in pools[name]} == servers
        for server in pools[name]:
            assert server["states"] == dict.fromkeys(balancers, "up"), f"{name}/{server['name']}"


def test_one_member_is_the_primary_and_the_others_replicate(status: dict[str, Any]) -> None:
    database = status["database"]
    roles = {member["name"]: member["role"] for member in database["members"]}
    assert [name for name, role in roles.items() if role == "leader"] == [database["leader"]]
    assert all(member["well"] for member in database["members"])
    assert sorted(member["etcd"] for member in database["members"]).count("leader") == 1


def test_database_front_end_routes_to_the_primary(status: dict[str, Any]) -> None:
    primary = next(pool for pool in status["pools"] if pool["backend"] == "postgres_primary")
    for server in primary["servers"]:
        expected = "up" if server["name"] == status["database"]["leader"] else "standby"
        assert set(server["states"].values()) == {expected}, server["name"]


def test_one_release_runs_everywhere(status: dict[str, Any], inventory: Inventory) -> None:
    assert {row["host"] for row in status["releases"]} == {
        host.name for host in inventory.hosts("app_servers")
    }
    current = {row["current"] for row in status["releases"]}
    assert len(current) == 1
    for row in status["releases"]:
        for pool, running in row["pools"].items():
            assert list(running) == list(current), f"{row['host']}: {pool}"


def test_wrong_passwords_are_reported_as_refused_logins(inventory: Inventory) -> None:
    """Runs on a host, with a copy of the application's settings that has wrong passwords."""
    if not inventory.hosts("brokers"):
        pytest.skip("one of the two logins is that of the brokers")
    host = inventory.hosts("app_servers")[0]
    own = f"/etc/{inventory.application['name']}/environment"
    with Connections() as connections:
        assert refused_logins(connections, host, own) == {}
        copy = connections.run(host, "mktemp").stdout.strip()
        try:
            connections.run(host, f"""sed 's/_PASSWORD="/&x/' {own} > {copy}""")
            refused = refused_logins(connections, host, copy)
        finally:
            connections.run(host, f"rm {copy}")
    assert "password authentication failed" in refused["database_login"]
    assert "ACCESS_REFUSED" in refused["broker_login"]


def test_every_host_reports_its_file_systems(status: dict[str, Any], inventory: Inventory) -> None:
    holds: dict[str, set[str]] = {}
    for disk in status["disks"]:
        assert 0 < disk["used_percent"] <= 100
        holds.setdefault(disk["host"], set()).update(disk["holds"])
    assert set(holds) == set(inventory.everyone)
    assert all(
        {"the database", "its WAL", "etcd"} <= holds[host.name] for host in inventory.hosts("databases")
    )
    assert all("releases" in holds[host.name] for host in inventory.hosts("app_servers"))


def test_etcd_members_are_the_database_hosts(inventory: Inventory) -> None:
    hosts = inventory.hosts("databases")
    with Connections() as connections:
        nodes = probe_hosts(inventory, connections, hosts, patient=True)
    for node in nodes.values():
        assert node.etcd, node.unknown
        assert node.etcd.members, node.unknown
        members = {member.name: member.address for member in node.etcd.members}
        assert members == {host.name: host.node_address for host in hosts}


def test_hosts_report_their_updates(status: dict[str, Any]) -> None:
    assert {report["error"] for report in status["updates"].values()} == {""}


def test_the_screen_fits_80_columns_and_has_no_colour_without_a_terminal(
    fab_healthy: Fab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("COLUMNS", raising=False)
    result = fab_healthy("status")
    assert result.returncode == 0
    assert "HEALTHY" in result.stdout
    assert max(len(line) for line in result.stdout.splitlines()) <= 80
    assert "\x1b" not in result.stdout


def test_failback_does_nothing_when_every_vip_is_on_its_owner(fab: Fab, fab_healthy: Fab) -> None:
    assert fab_healthy("status").returncode == 0
    result = fab("lb.failback", "--drain-deadline=5", "--yes")
    assert result.returncode == 0, result.stderr
    assert "Nothing to do" in result.stdout
