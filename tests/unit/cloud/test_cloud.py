"""An environment in AWS, against the emulator: planned, created, repaired, replaced and removed."""

import json
import os
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import boto3
import pytest
from cluster_fakes import inventory

from bulkhead.cluster.aws import api, permissions
from bulkhead.cluster.aws.balancer import Targets
from bulkhead.cluster.cloud_model import Plan
from bulkhead.cluster.known_hosts import records_of
from bulkhead.cluster.ssh_settings import route_to
from bulkhead.config.inventory import load
from bulkhead.errors import Error, FailedError, RefusedError, SettingsError
from bulkhead.operations.commands.cloud import run
from bulkhead.operations.releases.manifest import Manifest
from bulkhead.operations.releases.store import local, shared
from bulkhead.status.audit import Finding
from bulkhead.status.codes import Code
from tests.aws_emulator import Emulator
from tests.aws_iam import Principal, Request
from tests.unit.cloud.environments import SMALL, administrator, applied, aws, own
from tests.unit.cloud.test_cloud_config import CLOUD, changed

RELEASES = {"bucket": "example-releases", "region": "eu-central-1"}

pytestmark = pytest.mark.usefixtures("emulator")


def tag(resource: Any, key: str) -> str:
    return next(entry["Value"] for entry in resource["Tags"] if entry["Key"] == key)


def test_environment_is_created_once_and_removed_without_its_data(emulator: Emulator) -> None:
    emulator.calls.clear()
    provider = applied("whole")
    assert aws("whole").plan().changes == ()

    hosts = {tag(host, "BulkheadPart"): host for host in own("whole")}
    zones = {hosts[f"host/db{n}"]["Placement"]["AvailabilityZone"] for n in (1, 2, 3)}
    assert len(zones) == 3
    assert {host["MetadataOptions"]["HttpTokens"] for host in hosts.values()} == {"required"}
    assert {host["Architecture"] for name, host in hosts.items() if "app" in name} == {"arm64"}
    assert hosts["host/lb1"]["ImageId"] == "ami-00000000000000002"  # the newest of Debian 13
    volumes = administrator("ec2").describe_volumes()["Volumes"]
    data = [volume for volume in volumes if "data disk" in str(volume.get("Tags"))]
    assert {volume["Encrypted"] for volume in data} == {True}

    for wait in (True, False):
        provider.withdraw("lb1")
        assert Targets().find(provider._account)["443"].settings["hosts"] == {"lb2"}
        provider.restore("lb1", wait=wait)
        assert Targets().find(provider._account)["443"].settings["hosts"] == {"lb1", "lb2"}

    before = {instance.name: instance for instance in provider.instances()}
    disks = provider._account.resources["data disk"]
    kept = {name: disk.id for name, disk in disks.items()}
    replacing = aws("whole")
    replacing.carry_out(replacing.replacement("db2").changes, lambda _: None)
    after = {instance.name: instance for instance in replacing.instances()}
    assert after["db2"].private_address == before["db2"].private_address
    assert after["db2"].key_id != before["db2"].key_id
    assert {name: instance for name, instance in after.items() if name != "db2"} == {
        name: instance for name, instance in before.items() if name != "db2"
    }
    assert set(replacing.host_keys(replacing.instances())) == set(after)
    last = aws("whole")
    assert last.plan().changes == ()
    assert {name: disk.id for name, disk in last._account.resources["data disk"].items()} == kept

    removing = aws("whole")
    removal = removing.removal()
    assert {note.split()[0] for note in removal.notes} == set(kept.values())
    removing.carry_out(removal.changes, lambda _: None)
    assert aws("whole").removal().changes == ()
    assert own("whole") == []
    # Recreated database hosts get their disks back.
    disks = applied("whole")._account.resources["data disk"]
    assert {name: disk.id for name, disk in disks.items()} == kept


@pytest.mark.real_programs
def test_interrupted_apply_can_be_resumed(emulator: Emulator) -> None:
    calls = ("ec2:CreateSubnet", "ec2:AuthorizeSecurityGroupIngress", "iam:AddRoleToInstanceProfile",
             "ec2:RunInstances", "ec2:AttachVolume", "elasticloadbalancing:CreateListener")  # fmt: skip
    for call in calls:
        emulator.errors[call] = ["LimitExceeded"]
        with pytest.raises(FailedError, match="it continues where it stopped"):
            applied("cut")
    applied("cut")
    assert aws("cut").plan().changes == ()
    assert len(own("cut")) == 7


def test_throttled_lost_and_slow_responses_create_nothing_twice(emulator: Emulator) -> None:
    emulator.throttled, emulator.settles = 0.1, True
    emulator.lost |= {"ec2:RunInstances", "ec2:CreateVolume"}
    applied("busy")
    assert aws("busy").plan().changes == ()
    assert len(own("busy")) == 7
    assert emulator.lost == set()


def test_drift_is_corrected() -> None:
    provider = applied("drift")
    ec2 = administrator("ec2")
    group = provider._account.id("security group", "databases")
    ec2.authorize_security_group_ingress(
        GroupId=group,
        IpPermissions=[
            {"IpProtocol": "tcp", "FromPort": 5432, "ToPort": 5432, "IpRanges": [{"CidrIp": "0.0.0.0/0"}]}
        ],
    )
    ec2.terminate_instances(InstanceIds=[provider._account.id("host", "app1")])
    plan = aws("drift").plan()
    assert [(change.verb, change.part.kind, change.part.name) for change in plan.changes] == [
        ("change", "rules", "databases"),
        ("create", "host", "app1"),
    ]
    applied("drift")
    assert aws("drift").plan().changes == ()

    # A host that is no longer in cloud.yml stays until the operator removes it.
    fewer = json.loads(json.dumps(SMALL))
    fewer["groups"]["databases"]["count"] = 1
    fewer["groups"]["app_servers"]["type"] = "m7g.xlarge"
    plan = aws("drift", fewer).plan()
    assert plan.changes == ()
    assert [note.split(":")[0] for note in plan.notes] == [
        "host app1",
        "host db2 is no longer in cloud.yml. Drain it, then run `bulkhead cloud.apply --remove`.",
        "host db3 is no longer in cloud.yml. Drain it, then run `bulkhead cloud.apply --remove`.",
    ]
    app1 = next(instance for instance in aws("drift", fewer).instances() if instance.name == "app1")
    assert app1.memory_megabytes == 8192  # its current size, not the planned one
    removing = aws("drift", fewer)
    removing.carry_out(removing.plan(remove=True).changes, lambda _: None)
    assert len(own("drift")) == 5


@pytest.mark.parametrize(
    ("code", "message"),
    [
        ("ExpiredToken", "The AWS credentials have expired"),
        ("InvalidClientTokenId", "AWS rejects the credentials"),
    ],
)
def test_invalid_credentials_are_reported(emulator: Emulator, code: str, message: str) -> None:
    emulator.errors["sts:GetCallerIdentity"] = [code] * api.TRIES  # botocore retries an expired token
    with pytest.raises(SettingsError, match=message):
        aws("nobody").account()


def test_missing_credentials_are_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    monkeypatch.setattr(boto3, "DEFAULT_SESSION", None)  # the session caches them
    with pytest.raises(SettingsError, match="There are no AWS credentials"):
        aws("nobody").account()


def test_missing_permissions_are_detected_before_any_change(emulator: Emulator) -> None:
    emulator.refused |= {"ec2:CreateVpc", "ec2:CreateVolume"}
    with pytest.raises(RefusedError, match="create_vpc, create_volume") as refused:
        aws("weak").require_permissions()
    assert "cloud.policies" in refused.value.hint
    assert aws("weak").removal().changes == ()


@pytest.mark.real_programs
def test_policies_grant_exactly_the_permissions_that_calls_need(emulator: Emulator, tmp_path: Path) -> None:
    emulator.calls.clear()
    applied(
        "rights",
        changed(groups=SMALL["groups"], backup_bucket="example-backups", release_bucket="example-releases"),
    )
    other = inventory(release_s3=RELEASES, release_store=str(tmp_path / "other"))
    local.add(tmp_path, Manifest("0c7346739492", "shop", "", "", "", 0, 0, "", ""))
    (tmp_path / "0c7346739492.tar.zst").write_text("archive")
    shared.share(inventory(release_s3=RELEASES, release_store=str(tmp_path)), "0c7346739492")
    shared.fetch(other, "0c7346739492")
    shared.fetch(other, "49e8cf4769d0")  # nobody has it
    assert sorted(file.name for file in (tmp_path / "other").glob("0c*")) == [
        "0c7346739492.json",
        "0c7346739492.tar.zst",
    ]
    entries = {"blog": {"slot": 1, "application": {}}}
    several = inventory(release_s3=RELEASES, release_store=str(tmp_path / "several"), applications=entries)
    shared.fetch(several.for_application("blog"), "0c7346739492")
    assert not (tmp_path / "several").exists(), "it is a release of the first application"
    applied("rights", changed(groups=SMALL["groups"], addresses="elastic"))
    again = aws("rights")
    again.host_keys(again.instances())
    again.carry_out(again.removal().changes, lambda _: None)
    table = (*permissions.OPERATOR, *permissions.REMOVAL)
    needed = {call for right in table for call in right.calls or (right.action,)}
    # Only needed when the description changes, and for an environment of an earlier version.
    rare = {"elasticloadbalancing:DeregisterTargets", "iam:PutRolePermissionsBoundary"}
    assert needed - emulator.calls.keys() == rare
    assert emulator.calls.keys() - needed == {"sts:GetCallerIdentity"}  # needs no permission


def test_a_disk_in_another_zone_is_an_obstacle() -> None:
    moved = aws("moved")
    disks = [change for change in moved.plan().changes if change.part.kind == "data disk"]
    network = [change for change in moved.plan().changes if change.part.kind == "network"]
    moved.carry_out([*network, *disks], lambda _: None)
    plan = aws("moved", {**SMALL, "zones": ["eu-central-1a"]}).plan()
    assert [obstacle.split(":")[0] for obstacle in plan.obstacles] == ["data disk db2", "data disk db3"]
    with pytest.raises(RefusedError, match="zone is eu-central-1b, not eu-central-1a"):
        run.show(plan, lambda _: None)


def test_a_zone_that_the_account_lacks_is_named() -> None:
    with pytest.raises(SettingsError, match="this account has no zone eu-central-1f") as wrong:
        aws("nowhere", {**SMALL, "zones": ["eu-central-1f"]}).plan()
    assert "zones: [eu-central-1a, eu-central-1b, eu-central-1c]" in wrong.value.hint


def test_policies_fit_the_size_limit() -> None:
    longest = {"region": "ap-southeast-2", "backup_bucket": "b" * 63, "release_bucket": "r" * 63}
    policies = aws("a" * 31, {**CLOUD, **longest}).policies()
    for name, policy in policies.items():
        assert len(json.dumps(policy, separators=(",", ":"))) <= 6144, name
    assert "s3:PutObject" in str(policies["databases"])
    volumes = f"arn:aws:s3:::{'b' * 63}/bulkhead/volumes/{'a' * 31}/*"
    assert policies["workers"]["Statement"][-1]["Resource"] == [volumes]
    keys = policies["app_servers"]["Statement"]
    assert [(statement["Effect"], statement["Action"]) for statement in keys] == [
        ("Allow", ["ssm:PutParameter"]),
        ("Deny", ["ssm:PutParameter"]),
    ]
    assert keys[1]["Condition"] == {"StringEquals": {"ssm:Overwrite": "true"}}


def apply_buckets(bucket: str, **settings: Any) -> Plan:
    """Applies only the changes of buckets, and returns their plan."""
    provider = aws("buckets", {**SMALL, "backup_bucket": bucket, **settings})
    plan = provider.plan()
    changes = tuple(change for change in plan.changes if change.part.kind == "bucket")
    provider.carry_out(changes, lambda _: None)
    return Plan(changes, plan.notes)


def existing_bucket(name: str) -> Any:
    """Creates a bucket as older versions did, and returns a client."""
    s3 = administrator("s3")
    s3.create_bucket(Bucket=name, CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
    return s3


def expiry_days(s3: Any, bucket: str) -> list[int | None]:
    rules = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    return [rule.get("NoncurrentVersionExpiration", {}).get("NoncurrentDays") for rule in rules]


def test_a_new_bucket_keeps_deleted_versions() -> None:
    apply_buckets("new-backups")
    s3 = administrator("s3")
    version = s3.put_object(Bucket="new-backups", Key="backup.info", Body=b"kept")["VersionId"]
    s3.delete_object(Bucket="new-backups", Key="backup.info")
    assert s3.get_object(Bucket="new-backups", Key="backup.info", VersionId=version)["Body"].read() == b"kept"
    assert expiry_days(s3, "new-backups") == [30]
    assert apply_buckets("new-backups") == Plan(())


def test_an_existing_bucket_gets_versioning_and_keeps_its_other_rules() -> None:
    s3 = existing_bucket("old-backups")
    logs = {"ID": "logs", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 3}}
    s3.put_bucket_lifecycle_configuration(Bucket="old-backups", LifecycleConfiguration={"Rules": [logs]})
    assert apply_buckets("old-backups", deleted_versions_days=0) == Plan(())
    for days in (30, 90):
        apply_buckets("old-backups", deleted_versions_days=days)
        assert expiry_days(s3, "old-backups") == [None, days]
    assert s3.get_bucket_versioning(Bucket="old-backups")["Status"] == "Enabled"


def test_versions_that_the_owner_keeps_get_no_expiry() -> None:
    s3 = existing_bucket("own-backups")
    s3.put_bucket_versioning(Bucket="own-backups", VersioningConfiguration={"Status": "Enabled"})
    plan = apply_buckets("own-backups")
    assert (plan.changes, len(plan.notes)) == ((), 1)


def test_the_policy_of_an_older_version_still_allows_a_plan(emulator: Emulator) -> None:
    existing_bucket("unreadable-backups")
    emulator.refused.add("s3:GetBucketVersioning")
    plan = apply_buckets("unreadable-backups")
    assert plan.changes == ()
    assert "cloud.policies" in plan.notes[0]


def allows(policy: Any, action: str, key: str, delimiter: str = "/") -> bool:
    """For the bucket `backups`. `key` is the prefix of a listing."""
    resource = "arn:aws:s3:::backups" + (f"/{key}" if "Object" in action else "")
    return Principal([policy]).may(Request(action, resource, {"s3:prefix": key, "s3:delimiter": delimiter}))


@pytest.mark.parametrize(
    ("group", "action", "key", "allowed"),
    [
        ("databases", "s3:PutObject", "bulkhead/archive/shop/17-1/00000002.history", True),
        ("databases", "s3:DeleteObject", "bulkhead/backup/shop/20261222-143545F/backup.manifest", True),
        ("databases", "s3:ListBucket", "bulkhead/archive/shop/", True),
        ("databases", "s3:ListBucket", "bulkhead/backup/", True),
        ("databases", "s3:ListBucket", "bulkhead/backup/shop2/", False),
        ("databases", "s3:GetObject", "bulkhead/backup/shop2/backup.info", False),
        ("databases", "s3:DeleteObject", "bulkhead/volumes/shop/volume1/config", False),
        ("databases", "s3:DeleteObjectVersion", "bulkhead/backup/shop/backup.info", False),
        ("databases", "s3:PutBucketVersioning", "", False),
        ("databases", "s3:PutLifecycleConfiguration", "", False),
        ("workers", "s3:ListBucket", "bulkhead/volumes/shop/volume1/snapshots/", True),
        ("workers", "s3:DeleteObject", "bulkhead/volumes/shop2/volume1/config", False),
        ("workers", "s3:GetObject", "bulkhead/backup/shop/backup.info", False),
        ("filers", "s3:PutObject", "bulkhead/volumes/shop/volume1/config", True),
        ("app_servers", "s3:GetObject", "bulkhead/volumes/shop/volume1/config", False),
    ],
)
def test_hosts_reach_only_their_own_backups(group: str, action: str, key: str, allowed: bool) -> None:
    policy = permissions.host(
        permissions.Place("aws", "eu-central-1", "123456789012", "shop", "backups"), group, ()
    )
    assert allows(policy, action, key) == allowed
    assert not allows(policy, "s3:ListBucket", "", delimiter="")


def test_permissions_follow_the_path_and_stanza_of_the_inventory(
    project: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    variables = project / "group_vars/all"
    (variables / "cloud.yml").write_text(json.dumps({"cloud": {**SMALL, "backup_bucket": "backups"}}))
    (variables / "backups.yml").write_text("backup_s3: {bucket: backups, path: /}\npgbackrest_stanza: main\n")
    run.policies()
    assert allows(json.loads(capsys.readouterr().out)["databases"], "s3:PutObject", "backup/main/backup.info")
    (variables / "backups.yml").write_text("backup_s3: {bucket: backups, path: '/{{ team }}'}\n")
    with pytest.raises(SettingsError, match=r"backups\.yml has '/\{\{ team"):
        run.policies()


def test_host_is_replaced_only_while_the_others_are_healthy() -> None:
    def seen(*findings: str) -> Any:
        return SimpleNamespace(findings=[Finding(True, message, "") for message in findings])

    run._require_health("db1", seen("db1: no SSH session", "the standby db1 does not stream"))
    with pytest.raises(RefusedError, match="another problem: db10 is down"):
        run._require_health("db1", seen("db1: no SSH session", "db10 is down"))
    unprotected: Any = SimpleNamespace(findings=[Finding.of(Code.backup_bucket_missing, "shop", "", "")])
    run._require_health("db1", unprotected)


@pytest.mark.real_programs
def test_apply_writes_the_inventory_once(project: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run.apply(remove=False, yes=True, dry_run=True)
    assert "Dry run: nothing was changed." in capsys.readouterr().out
    assert not (project / "hosts.yml").exists()

    run.apply(remove=False, yes=True, dry_run=False)
    hosts, known = (project / "hosts.yml").read_text(), (project / "known_hosts.txt").read_text()
    assert known.count(" ssh-ed25519 ") == 7
    assert hosts.count("ansible_host: 127.") == 7
    assert "public_endpoint: bulkhead-shop-1.eu-central-1.elb.localhost" in hosts
    assert "{interface: ens5, network: 10.21.0.10/32}" in hosts
    capsys.readouterr()
    route = route_to(load().host("db1"))
    assert [record.names.split(",")[0] for record in records_of(route.names, route.known_hosts)] == ["db1"]
    assert route.user == "bulkhead"

    run.apply(remove=False, yes=True, dry_run=False)
    out = capsys.readouterr().out
    assert "Nothing to change." in out
    assert "Wrote" not in out

    run.replace("db1", unchecked=True, without_lock="no cluster", yes=True, dry_run=False)
    assert "bulkhead converge --limit db1" in capsys.readouterr().out
    assert (project / "known_hosts.txt").read_text() != known
    run.destroy(yes=True, dry_run=False)
    assert capsys.readouterr().out.count("aws ec2 delete-volume") == 3
    assert not (project / "hosts.yml").exists()


def test_a_host_that_never_boots_is_named(
    project: Path, emulator: Emulator, monkeypatch: pytest.MonkeyPatch
) -> None:
    emulator.boots = False
    monkeypatch.setattr(run, "BOOT_SECONDS", 0.1)
    with pytest.raises(FailedError, match="did not publish an SSH key") as failed:
        run.apply(remove=False, yes=True, dry_run=False)
    assert "cloud.replace app1" in failed.value.hint
    assert not (project / "hosts.yml").exists()


@pytest.mark.parametrize(
    ("file", "text", "message"),
    [
        ("cloud.yml", None, "cloud.yml does not exist"),
        ("cloud.yml", "cloud: [", "is not valid YAML"),
        ("cloud.yml", "cloud: {provider: aws}", "the required region is missing"),
        ("cloud.yml", "cloud: {region: '{{ x }}'}", "contains a template"),
        ("network.yml", "virtual_addresses: []", "sets virtual_addresses, which is derived from `cloud`"),
    ],
)
def test_a_mistake_in_the_description_is_named(
    project: Path, file: str, text: str | None, message: str
) -> None:
    path = project / "group_vars/all" / file
    if text is None:
        path.unlink()
    else:
        path.write_text(text)
    with pytest.raises(SettingsError) as wrong:
        run.plan()
    assert message in str(wrong.value)


def test_without_an_environment_nothing_is_planned(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(os.environ, "ANSIBLE_INVENTORY", "")
    with pytest.raises(Error, match="No environment is selected"):
        run.plan()
