"""The limits of the printed policies, and environments of an earlier release under them."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from bulkhead.cluster.aws import KINDS, Aws
from bulkhead.config.places import FILES
from bulkhead.errors import RefusedError
from bulkhead.node.load_balancers import cloud_aws
from bulkhead.node.load_balancers.cloud import CloudAddress
from tests.aws_emulator import REGION, SAFE, Emulator
from tests.aws_iam import ACCOUNT, Principal, Request, backend, requests_of
from tests.unit.cloud.environments import administrator, applied, aws, own, replace, steps, tiny

pytestmark = pytest.mark.usefixtures("emulator")

OPERATOR = SAFE["AWS_ACCESS_KEY_ID"]
EVERYTHING = {"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}
RELEASE = "2ec356bf"
APPLY = """
import json, sys
from bulkhead.cluster.aws import Aws
from bulkhead.config.cloud import Cloud
provider = Aws("released", Cloud.model_validate_json(sys.argv[1]))
provider.carry_out(provider.plan().changes, lambda _: None)
print(json.dumps(provider.policies()))
"""


def role_of(provider: Aws, group: str) -> Principal:
    """The permissions that the group's hosts have in the emulator."""
    iam = backend("iam")
    role = iam.get_role(provider._account.id("role", group))
    boundary = role.permissions_boundary_arn and iam.get_policy(role.permissions_boundary_arn)
    return Principal(
        [json.loads(role.policies["bulkhead"])], boundary and json.loads(boundary.versions[-1].document)
    )


def resource_ids(provider: Aws) -> dict[tuple[str, str], str]:
    return {
        (kind.name, name): resource.id
        for kind in KINDS
        for name, resource in provider._account.resources[kind.name].items()
    }


def test_operator_cannot_obtain_a_role_without_the_boundary(emulator: Emulator) -> None:
    provider = applied("bounded", tiny(), "role", "instance profile")
    role = backend("iam").get_role(provider._account.id("role", "builders"))
    profile, boundary = provider._account.id("instance profile", "builders"), role.permissions_boundary_arn
    other = "arn:aws:iam::aws:policy/AdministratorAccess"
    administrator("iam").create_role(RoleName="unbounded", Path=role.path, AssumeRolePolicyDocument="{}")
    administrator("iam").create_role(RoleName="administrator", AssumeRolePolicyDocument="{}")

    def may(action: str, **fields: str) -> bool:
        return all(map(emulator.principals[OPERATOR].may, requests_of(f"iam:{action}", fields)))

    assert not may("CreateRole", RoleName="new", Path=role.path)
    assert not may("CreateRole", RoleName="new", Path=role.path, PermissionsBoundary=other)
    assert may("CreateRole", RoleName="new", Path=role.path, PermissionsBoundary=boundary)
    assert not may("PutRolePolicy", RoleName="unbounded")
    assert not may("PutRolePermissionsBoundary", RoleName=role.name, PermissionsBoundary=other)
    assert not may("PutRolePermissionsBoundary", RoleName="administrator", PermissionsBoundary=boundary)
    assert not may("AddRoleToInstanceProfile", RoleName="administrator", InstanceProfileName=profile)
    for action in ("DeleteRolePermissionsBoundary", "AttachRolePolicy", "UpdateAssumeRolePolicy"):
        assert not may(action, RoleName=role.name)
    for action in ("CreatePolicy", "CreatePolicyVersion", "SetDefaultPolicyVersion", "DeletePolicy"):
        assert not may(action, PolicyArn=boundary)
    private_image = Request("ec2:RunInstances", f"arn:aws:ec2:{REGION}::image/ami-1", {"ec2:Owner": ACCOUNT})
    assert not emulator.principals[OPERATOR].may(private_image)


def test_boundary_allows_no_iam_and_nothing_of_other_environments() -> None:
    boundary = aws("shop", {**tiny(), "backup_bucket": "backups"}).policies()["permissions boundary"]
    actions = {action for statement in boundary["Statement"] for action in statement["Action"]}
    assert {action.partition(":")[0] for action in actions} == {"ec2", "s3", "ssm"}
    role = Principal([EVERYTHING], boundary)
    for name, is_allowed in (("shop", True), ("shop2", False)):
        table = f"arn:aws:ec2:{REGION}:{ACCOUNT}:route-table/rtb-1"
        assert role.may(Request("ec2:ReplaceRoute", table, {"aws:ResourceTag/Bulkhead": name})) is is_allowed
        for directory in ("archive", "backup", "volumes"):
            key = f"arn:aws:s3:::backups/bulkhead/{directory}/{name}/file"
            assert role.may(Request("s3:PutObject", key)) is is_allowed


def test_missing_boundary_is_named(emulator: Emulator, setup: Any) -> None:
    setup.creates_boundary = False
    name = f"bulkhead-unbounded-{REGION}-boundary"
    with pytest.raises(RefusedError) as error:
        applied("unbounded", tiny(), "role")
    assert name in error.value.hint
    assert {request.action for request in emulator.denied} == {"iam:CreateRole"}
    emulator.denied.clear()


def test_outdated_boundary_is_a_note(setup: Any) -> None:
    aws("outdated", tiny())
    setup.creates_boundary = False
    (note,) = aws("outdated", {**tiny(), "backup_bucket": "added-backups"}).plan().notes
    assert f"bulkhead-outdated-{REGION}-boundary lacks" in note


def test_policy_covers_rewritten_names() -> None:
    kinds = ("network", "internet gateway", "route table", "subnet", "load balancer", "role")
    provider = applied("shop_with_a_name_of_full_length", tiny(), *kinds)
    assert "/bulkhead-shop-with-a-na-" in provider._account.id("load balancer", "main")
    assert max(len(role.id) for role in provider._account.resources["role"].values()) <= 64


def test_operator_cannot_delete_the_load_balancer_of_a_longer_name(emulator: Emulator) -> None:
    aws("prod")
    arn = f"arn:aws:elasticloadbalancing:{REGION}:{ACCOUNT}:loadbalancer/net/bulkhead-production/1"
    request = Request(
        "elasticloadbalancing:DeleteLoadBalancer", arn, {"aws:ResourceTag/Bulkhead": "production"}
    )
    assert not emulator.principals[OPERATOR].may(request)


def test_same_name_in_another_region_has_its_own_roles() -> None:
    first = applied("twin", tiny(), "role", "instance profile")
    before = role_of(first, "load_balancers")
    second = applied("twin", {**tiny(), "region": "eu-west-1"}, "role", "instance profile")
    assert role_of(first, "load_balancers") == before
    second.carry_out(second.removal().changes, lambda _: None)
    assert role_of(first, "load_balancers") == before


@pytest.mark.parametrize(("other", "is_allowed"), [("filers", True), ("workers", False)])
def test_application_servers_back_up_volumes_only_without_workers(other: str, is_allowed: bool) -> None:
    policies = aws("shop", {**tiny(other, count=1, type="t3.medium"), "backup_bucket": "backups"}).policies()
    request = Request("s3:PutObject", "arn:aws:s3:::backups/bulkhead/volumes/shop/volume1/config")
    assert Principal([policies[other]]).may(request)
    assert Principal([policies["app_servers"]]).may(request) is is_allowed


@pytest.mark.parametrize("zones", [[], ["eu-central-1a"]])
def test_load_balancers_may_take_their_addresses(emulator: Emulator, zones: list[str]) -> None:
    provider = applied(f"takeover{len(zones)}", {**tiny(), "addresses": "elastic", "zones": zones})
    site, host = provider.site(), provider.instances()[0]
    public, allocation = site.elastic["public1"]
    emulator.principals[OPERATOR] = role_of(provider, "load_balancers")
    cloud = cloud_aws.Aws(REGION, host.interface, emulator.url)
    for address in (
        CloudAddress("public1", public, elastic_ip=allocation, private_address=host.private_address),
        CloudAddress("internal", "10.20.0.9" if zones else "10.21.0.10", route_tables=site.route_tables),
    ):
        cloud.take(address)
        assert cloud.place(address) == host.interface


@pytest.mark.real_programs
def test_environment_of_an_earlier_release_keeps_its_resources(
    emulator: Emulator, setup: Any, tmp_path: Path
) -> None:
    archive = subprocess.run(
        ["git", "archive", RELEASE, "bulkhead"], cwd=FILES, capture_output=True, check=False
    )
    if archive.returncode:
        pytest.skip(f"needs the commit {RELEASE}")
    subprocess.run(["tar", "-x"], cwd=tmp_path, input=archive.stdout, check=True)
    described = {**tiny("filers", count=1, type="t3.medium", data_gigabytes=10), "backup_bucket": "released"}
    command = [sys.executable, "-c", APPLY, json.dumps(described)]
    setup.policies = json.loads(subprocess.check_output(command, cwd=tmp_path))
    assert "permissions boundary" not in setup.policies

    # With that release's policy, a host can still be replaced.
    provider = aws("released", described)
    assert {step[:2] for step in steps(provider.plan())} == {("change", "role"), ("change", "rules")}
    replace(provider, "app1")
    before = resource_ids(provider)
    assert all(request.action.split(":")[1].startswith(("Get", "Describe")) for request in emulator.denied)
    emulator.denied.clear()

    setup.policies = None
    provider = aws("released", described)
    plan = provider.plan()
    assert {step[:2] for step in steps(plan)} == {("change", "role"), ("change", "bucket")}
    assert (plan.notes, plan.obstacles) == ((), ())
    provider.carry_out(plan.changes, lambda _: None)
    assert provider.plan().changes == ()
    assert resource_ids(provider) == before
    assert provider._account.id("role", "databases") == "bulkhead-released-databases"
    disk = provider._account.id("data disk", "nfs1").replace("-", "")
    assert {host.name: host.raw_disk for host in provider.instances() if host.raw_disk} == {
        "nfs1": f"/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_{disk}"
    }
    assert role_of(provider, "databases").boundary

    # An environment of the same name in another region leaves the roles alone.
    elsewhere = aws("released", {**described, "region": "eu-west-1", "backup_bucket": None})
    assert elsewhere.removal().changes == ()

    # That release, run in another region, rewrote a role.
    policies = backend("iam").get_role("bulkhead-released-builders").policies
    original = policies["bulkhead"]
    policies["bulkhead"] = original.replace(REGION, "eu-west-1")
    provider = aws("released", described)
    assert [note.split()[1] for note in provider.plan().notes] == ["build1"]
    policies["bulkhead"] = original

    provider.carry_out(provider.removal().changes, lambda _: None)
    assert own("released") == []
    assert not [role for role in backend("iam").roles.values() if "released" in role.name]
