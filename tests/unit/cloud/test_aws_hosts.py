"""Hosts and the Network Load Balancer after the first day: replaced, added, lost and refused."""

from contextlib import nullcontext
from typing import Any
from unittest.mock import Mock

import pytest
from cluster_fakes import inventory

from bulkhead.cluster.aws import Aws
from bulkhead.cluster.cloud_model import Target
from bulkhead.cluster.cloud_targets import Query, Targets
from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.commands.cloud import run
from tests.aws_emulator import REGION, Emulator
from tests.aws_iam import backend
from tests.unit.cloud.environments import administrator, applied, aws, own, replace, steps, tiny

pytestmark = pytest.mark.usefixtures("emulator")


@pytest.fixture
def site(emulator: Emulator) -> Aws:
    """The tests share this environment. It is repaired before each one."""
    provider = aws("site", tiny())
    provider.carry_out(provider.plan().changes, lambda _: None)
    return provider


def ids(provider: Aws, *hosts: str) -> set[str]:
    return {provider._account.id("host", host) for host in hosts}


def targets(provider: Aws) -> set[str]:
    return set(backend("elbv2", REGION).target_groups[provider._account.id("target group", "443")].targets)


def test_replaced_load_balancers_are_registered(site: Aws) -> None:
    old = ids(site, "lb1", "lb2")
    for host in ("lb1", "lb2"):
        replace(site, host)
        assert targets(site) == ids(site, "lb1", "lb2")
    assert old.isdisjoint(targets(site))


def test_last_healthy_target_is_not_withdrawn_or_replaced(site: Aws, monkeypatch: pytest.MonkeyPatch) -> None:
    site.withdraw("lb1")
    with pytest.raises(RefusedError, match="lb2 is the only healthy target on port 443"):
        site.withdraw("lb2")
    monkeypatch.setattr(run, "described", Mock())
    monkeypatch.setattr(run, "Aws", lambda *_: site)
    monkeypatch.setattr(run, "cluster", lambda: nullcontext((inventory(), None)))
    monkeypatch.setattr(run, "gather", lambda *_: pytest.fail("the refusal must come first"))
    with pytest.raises(RefusedError, match="only healthy target"):
        run.replace("lb2", yes=True, dry_run=True)
    assert targets(site) == ids(site, "lb2")
    site.require_spare("lb1")
    site.require_spare("db1")
    query = Query(inventory(environment_name="site", cloud=tiny(), public_endpoint="nlb.example"))
    assert query.result(60) == Targets((443,), (Target("lb2", 443, "healthy"),))


def test_load_balancer_is_withdrawn_during_an_outage_of_another_zone(site: Aws, emulator: Emulator) -> None:
    emulator.failed_zone = "eu-central-1c"
    provider = aws("site", tiny())
    provider.withdraw("lb1")
    assert targets(site) == ids(site, "lb2")
    provider.restore("lb1")
    assert targets(site) == ids(site, "lb1", "lb2")
    with pytest.raises(FailedError, match="describe_instances"):  # a plan would recreate the zone's hosts
        provider.plan()


def test_hosts_and_disks_are_recreated_after_aws_stops_listing_them(site: Aws, emulator: Emulator) -> None:
    ec2, disk = administrator("ec2"), site._account.id("data disk", "db1")
    ec2.terminate_instances(InstanceIds=list(ids(site, "app1", "db1")))
    ec2.delete_volume(VolumeId=disk)
    emulator.forget_terminated()
    assert applied("site", tiny())._account.id("data disk", "db1") != disk
    assert len(own("site")) == 5


def test_added_load_balancer_can_change_its_type_after_a_lack_of_capacity(
    site: Aws, emulator: Emulator
) -> None:
    emulator.errors["ec2:RunInstances"] = ["InsufficientInstanceCapacity"]
    with pytest.raises(FailedError, match="InsufficientInstanceCapacity"):
        applied("site", tiny("load_balancers", count=3), "host")
    grown = applied("site", tiny("load_balancers", count=3, type="t3.large"))
    assert targets(grown) == ids(grown, "lb1", "lb2", "lb3")
    site.carry_out(site.plan(remove=True).changes, lambda _: None)
    assert targets(site) == ids(site, "lb1", "lb2")


def test_host_that_aws_terminates_at_launch_is_reported_with_the_reason(
    site: Aws, emulator: Emulator
) -> None:
    def terminate_pending(call: str) -> None:
        for instance in backend("ec2", REGION).all_instances():
            if instance.state == "pending" and call == "ec2:DescribeInstances":
                instance.terminate()
                instance.state_reason.message = "Client.InternalError: Client error on launch"

    plan = site.replacement("db1")
    emulator.before = terminate_pending
    with pytest.raises(FailedError, match=r"db1 .*Client\.InternalError") as error:
        site.carry_out(plan.changes, lambda _: None)
    assert "KMS" in error.value.hint


def test_replacement_terminates_last_and_checks_permissions_first(site: Aws, emulator: Emulator) -> None:
    provider = aws("site", {**tiny(), "operators": ["192.0.2.0/24"]})
    plan = provider.replacement("app1")
    assert steps(plan)[0][1] == "rules"
    assert steps(plan)[-2:] == [("remove", "host", "app1"), ("create", "host", "app1")]
    emulator.refused |= {"ec2:RunInstances", "ec2:TerminateInstances"}
    with pytest.raises(RefusedError, match="run_instances, terminate_instances"):
        provider.require_permissions(plan.changes)


def test_cross_zone_balancing_can_be_turned_off(site: Aws) -> None:
    zonal = applied("site", {**tiny(), "cross_zone": False}, "load balancer")
    attributes = backend("elbv2", REGION).load_balancers[zonal._account.id("load balancer", "main")].attrs
    assert attributes["load_balancing.cross_zone.enabled"] == "false"


def test_account_without_load_balancers_gets_no_hosts(emulator: Emulator) -> None:
    emulator.errors["elasticloadbalancing:CreateLoadBalancer"] = ["OperationNotPermitted"]
    with pytest.raises(FailedError) as error:
        applied("new_account", tiny())
    assert own("new_account") == []
    assert "addresses: elastic" in error.value.hint


@pytest.mark.parametrize(
    ("described", "host", "reason"),
    [
        (tiny("databases", type="t2.small"), "db1", "NVMe"),
        ({**tiny("load_balancers", type="t3.micro"), "addresses": "elastic"}, "lb1", "needs 3"),
        (tiny("app_servers", type="m5zn.large", count=3), "app3", "not offered in eu-central-1c"),
    ],
)
def test_unsuitable_instance_type_is_an_obstacle(described: dict[str, Any], host: str, reason: str) -> None:
    obstacle = aws("types", described).plan().obstacles[0]
    assert obstacle.startswith(f"host {host}:")
    assert reason in obstacle
