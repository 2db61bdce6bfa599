"""Planned moves, checks and the status of addresses that a cloud's API moves."""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from balancer_fakes import Balancers
from cluster_fakes import ADDRESSES, facts, inventory

from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.load_balancers.cloud_addresses import AddressState
from bulkhead.operations.commands import failover
from bulkhead.operations.commands.maintenance import load_balancers as upkeep
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.status.audit import Audit
from bulkhead.status.facts import parse_node
from bulkhead.status.tiers.load_balancers import addresses
from tests.unit.cluster_fakes import parts_of

pytestmark = pytest.mark.usefixtures("clock")

CLOUD = {"provider": "aws", "region": "eu-central-1", "addresses": "elastic"}
V1, V2 = (vip["address"] for vip in ADDRESSES[:2])


def aws(**variables: Any) -> Inventory:
    """public1 and internal move by calls, and public2 belongs to the cloud's own load balancer."""
    first, second, internal = ADDRESSES
    described = [{**first, "elastic_ip": "eipalloc-1"}, second, {**internal, "route_tables": ["rtb-1"]}]
    return inventory(cloud=CLOUD, virtual_addresses=described, **variables)


@pytest.fixture
def cloud_inventory(tmp_path: Path) -> Inventory:
    return aws(release_store=str(tmp_path))


def over(cloud_inventory: Inventory, pair: Balancers, target: str, *, dry_run: bool = False) -> None:
    operation = Operation(cloud_inventory, "lb.failover", yes=True, dry_run=dry_run)
    failover.run(operation, pair, partial(move.away, target), target=target, seconds=600)


def test_only_addresses_that_load_balancers_move_are_in_cloud() -> None:
    assert [vip.in_cloud for vip in aws().virtual_addresses] == [True, False, True]
    assert not any(vip.in_cloud for vip in inventory().virtual_addresses)


def test_the_plan_names_the_connections_that_the_cloud_cuts(
    cloud_inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers()
    pair.open = {V1: {"443": 4}}
    over(cloud_inventory, pair, "public1", dry_run=True)
    output = capsys.readouterr().out
    assert "These virtual IPs move, one at a time:\n" in output
    assert "lb1 -> lb2; open connections: 4 on port 443; the cloud's network drops them" in output


def test_the_old_owner_serves_until_the_cloud_has_moved_it(
    cloud_inventory: Inventory, capsys: pytest.CaptureFixture[str]
) -> None:
    pair = Balancers()
    pair.open = {V1: {"443": 4}}
    over(cloud_inventory, pair, "public1")
    assert pair.log == [
        "lb1 keeps public1 for 60",
        "hold public1 on lb1",
        "release public1 on lb1",
        "cloud sends public1 to lb2",
        "ask public1",
        "lb1 drops public1",
        "lb2 ends public1",
    ]
    assert "public1: 4 on port 443 were dropped by the cloud's network" in capsys.readouterr().out


def test_a_cloud_that_does_not_follow_is_an_error(cloud_inventory: Inventory) -> None:
    pair: Any = Balancers()
    pair.in_place = lambda _host, _name: False
    with pytest.raises(
        FailedError, match=r"public1 is on lb2, but the cloud did not route .* within 60 s"
    ) as bad:
        over(cloud_inventory, pair, "public1")
    assert bad.value.hint == "ssh lb2 sudo journalctl -u bulkhead-cloud-addresses -n 50"


def test_misrouted_address_refuses_a_move(cloud_inventory: Inventory) -> None:
    pair = Balancers()
    pair.cloud_problem = "public1 is on lb1, but the cloud routes it to lb2"
    with pytest.raises(RefusedError, match="but the cloud routes it to lb2"):
        over(cloud_inventory, pair, "public1")


def test_a_restart_waits_for_no_connection_that_would_be_cut(capsys: pytest.CaptureFixture[str]) -> None:
    first, _, internal = ADDRESSES
    alone = inventory(cloud=CLOUD, virtual_addresses=[{**first, "elastic_ip": "eipalloc-1"}, internal])
    upkeep.run(Operation(alone, "lb.restart", yes=True, dry_run=True), Balancers())
    assert "Its connections are closed." in " ".join(capsys.readouterr().out.split())


def test_status_probes_routes_only_in_a_cloud() -> None:
    for environment, expected in ((aws(), True), (inventory(), False)):
        parts, services = parts_of(environment, environment.host("lb1"))
        assert ("cloud" in parts) is expected
        assert ("bulkhead-cloud-addresses.service" in services) is expected
        assert "cloud" not in parts_of(environment, environment.host("db1"))[0]


def test_route_is_parsed_from_the_probe() -> None:
    route = {"owner": True, "here": False, "place": "eni-2", "problem": "", "waits": False, "owners": 1}
    node = parse_node("lb1", {"parts": {"cloud": {"public1": route}}, "errors": {}})
    assert node.cloud == {"public1": AddressState(**route)}


@pytest.mark.parametrize(
    ("route", "value"),
    [
        (AddressState(True, True, "eni-1"), ""),
        (AddressState(True, None, ""), ""),
        (AddressState(True, False, "eni-2"), "lb2"),
        (AddressState(True, False, ""), "no host"),
        (AddressState(True, False, "eni-9"), "eni-9"),
        (AddressState(True, None, "", "AWS: no"), "AWS: no"),
    ],
)
def test_misrouted_address_is_a_finding_with_a_hint(route: AddressState, value: str) -> None:
    environment = aws()
    for name, interface in (("lb1", "eni-1"), ("lb2", "eni-2")):
        variables: Any = environment.host(name).variables
        variables["cloud_interface"] = interface
    balancer = replace(facts().nodes["lb1"], cloud={"public1": route})
    audit = Audit(environment, facts(lb1=balancer))
    addresses.addresses(audit)
    findings = [finding for finding in audit.findings if finding.code == "vip_cloud_misrouted"]
    assert [(finding.subject, value in finding.what) for finding in findings] == [("public1", True)] * bool(
        value
    )
    assert all("--unit bulkhead-cloud-addresses" in finding.hint for finding in findings)
