"""Hosts and their data disks, which outlive them."""

import hashlib
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any

from bulkhead.cluster.aws import api, first_boot
from bulkhead.cluster.aws.api import code_behind
from bulkhead.cluster.aws.firewall import Firewall
from bulkhead.cluster.aws.kinds import Account, Fixed, Resource
from bulkhead.cluster.aws.network import Subnet
from bulkhead.cluster.aws.roles import Profile
from bulkhead.cluster.cloud_model import Part
from bulkhead.errors import FailedError
from bulkhead.node.waiting import poll_until

START_SECONDS = 300
DEVICE = "/dev/sdf"  # Linux names the disk differently; the first boot finds it by its number
TOKENS = 100  # how often a host or disk can be recreated while AWS remembers its client tokens
_SPENT_TOKEN = ("IdempotentInstanceTerminated", "IdempotentParameterMismatch")
_ALIVE = ("pending", "running", "stopping", "stopped")


class Disk(Fixed):
    name = "data disk"

    def find(self, account: Account) -> dict[str, Resource]:
        volumes = account.api.pages("ec2", "describe_volumes", "Volumes", Filters=account.own)
        return {
            name: Resource(
                volume["VolumeId"],
                {"gigabytes": volume["Size"], "zone": volume["AvailabilityZone"]},
                {
                    "attached": [
                        attachment["InstanceId"]
                        for attachment in volume["Attachments"]
                        if attachment["State"] != "detached"
                    ]
                },
            )
            for volume in volumes
            if (name := account.name(self.name, volume["Tags"]))
        }

    def create(self, account: Account, part: Part) -> Resource:
        def create_volume(token: str) -> Any:
            return account.api.call(
                "ec2", "create_volume", ClientToken=token, **self.arguments(account, part)
            )

        volume = _create_once(
            account, part, create_volume, lambda volume: volume["State"].startswith("delet")
        )
        return Resource(volume["VolumeId"], part.settings, {"attached": []})

    def arguments(self, account: Account, part: Part) -> dict[str, Any]:
        """Of CreateVolume, and of its dry run."""
        return {
            "AvailabilityZone": part.settings["zone"],
            "Size": part.settings["gigabytes"],
            "VolumeType": "gp3",
            "Encrypted": True,
            "TagSpecifications": account.tagged("volume", self.name, part.name),
        }

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        raise NotImplementedError("data disks stay")


class Machine:
    name = "host"

    def find(self, account: Account) -> dict[str, Resource]:
        reservations = account.api.pages(
            "ec2",
            "describe_instances",
            "Reservations",
            Filters=account.own,
            PaginationConfig={"PageSize": 1000},
        )
        alive: dict[str, Resource] = {}
        gone: dict[str, list[Any]] = {}
        for instance in (instance for reservation in reservations for instance in reservation["Instances"]):
            name = account.name(self.name, instance["Tags"])
            if instance["State"]["Name"] in _ALIVE:
                alive[name] = _resource(instance)
            elif name:
                gone.setdefault(name, []).append(instance)
        account.resources["ended hosts"] = {name: _terminated(instances) for name, instances in gone.items()}
        return alive

    def find_by_ids(self, account: Account, ids: Iterable[str]) -> dict[str, Resource]:
        """Those that AWS can describe. In an outage of a zone, it describes the others only by their IDs."""
        alive = {}
        for id_ in ids:
            with suppress(FailedError):
                response = account.api.call("ec2", "describe_instances", InstanceIds=[id_])
                for instance in (
                    described
                    for reservation in response["Reservations"]
                    for described in reservation["Instances"]
                ):
                    if instance["State"]["Name"] in _ALIVE:
                        alive[account.name(self.name, instance.get("Tags", ()))] = _resource(instance)
        return alive

    def create(self, account: Account, part: Part) -> Resource:
        def launch(token: str) -> Any:
            arguments = self.arguments(account, part)
            return account.api.settled("ec2", "run_instances", ClientToken=token, **arguments)["Instances"][0]

        ended = account.resources["ended hosts"].get(part.name)
        instance = _create_once(
            account,
            part,
            launch,
            lambda instance: instance["State"]["Name"] not in _ALIVE,
            ended.more["ids"] if ended else (),
        )
        return _resource(instance)

    def can_launch(self, account: Account, part: Part) -> bool:
        """Whether everything exists that `arguments` refers to."""
        needs = {Subnet.name: "zone", Firewall.name: "group", Profile.name: "group"}
        return all(part.more[key] in account.resources[kind] for kind, key in needs.items())

    def arguments(self, account: Account, part: Part) -> dict[str, Any]:
        """Of RunInstances, and of its dry run."""
        more, settings = part.more, part.settings
        disk = account.resources[Disk.name].get(part.name)
        return {
            "MinCount": 1,
            "MaxCount": 1,
            "ImageId": more["image"],
            "InstanceType": settings["type"],
            "IamInstanceProfile": {"Name": account.id(Profile.name, more["group"])},
            "MetadataOptions": {
                "HttpTokens": "required",
                "HttpPutResponseHopLimit": 1,
                "HttpEndpoint": "enabled",
            },
            "UserData": first_boot.user_data(account, part.name, more["group"], disk.id if disk else ""),
            "BlockDeviceMappings": [
                {
                    "DeviceName": more["root"],
                    "Ebs": {
                        "VolumeSize": more["disk_gigabytes"],
                        "VolumeType": "gp3",
                        "Encrypted": True,
                        "DeleteOnTermination": True,
                    },
                }
            ],
            "NetworkInterfaces": [
                {
                    "DeviceIndex": 0,
                    "SubnetId": account.id(Subnet.name, more["zone"]),
                    "Groups": [account.id(Firewall.name, more["group"])],
                    "AssociatePublicIpAddress": True,
                    "DeleteOnTermination": True,
                    "PrivateIpAddresses": [
                        {"Primary": number == 0, "PrivateIpAddress": address}
                        for number, address in enumerate((settings["address"], *more["translated"]))
                    ],
                }
            ],
            "TagSpecifications": [
                *account.tagged("instance", self.name, part.name),
                *account.tagged("volume", "system disk", part.name),
                *account.tagged("network-interface", "interface", part.name),
            ],
        }

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        """Load balancers receive packets for virtual IPs, which AWS otherwise drops."""
        wait_until_running(account, part.name)
        account.api.settled(
            "ec2", "modify_instance_attribute", InstanceId=resource.id, SourceDestCheck={"Value": False}
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        """Its address and disks are free some seconds later."""
        account.api.remove("ec2", "terminate_instances", InstanceIds=[resource.id])
        ended = account.resources.setdefault("ended hosts", {})
        before = ended[name].more["ids"] if name in ended else []
        ended[name] = Resource("", {}, {"ids": [*before, resource.id]})


class Attachment:
    """A data disk in its host."""

    name = "attachment"

    def find(self, account: Account) -> dict[str, Resource]:
        hosts = account.resources[Machine.name]
        return {
            name: Resource(disk.id, {"host": hosts[name].id})
            for name, disk in account.resources[Disk.name].items()
            if name in hosts and hosts[name].id in disk.more["attached"]
        }

    def create(self, account: Account, part: Part) -> Resource:
        host, disk = account.id(Machine.name, part.name), account.id(Disk.name, part.name)
        wait_until_running(account, part.name)
        account.api.settled("ec2", "attach_volume", VolumeId=disk, InstanceId=host, Device=DEVICE)
        return Resource(disk, {"host": host})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        raise NotImplementedError

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        """The disk is free once its host has terminated."""


class Address(Fixed):
    """A public address that moves between load balancers."""

    name = "public address"

    def find(self, account: Account) -> dict[str, Resource]:
        response = account.api.call("ec2", "describe_addresses", Filters=account.own)
        return {
            account.name(self.name, address["Tags"]): Resource(
                address["AllocationId"], {}, {"address": address["PublicIp"]}
            )
            for address in response["Addresses"]
        }

    def create(self, account: Account, part: Part) -> Resource:
        response = account.api.call(
            "ec2",
            "allocate_address",
            Domain="vpc",
            TagSpecifications=account.tagged("elastic-ip", self.name, part.name),
        )
        return Resource(response["AllocationId"], {}, {"address": response["PublicIp"]})

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("ec2", "release_address", AllocationId=resource.id)


def wait_until_running(account: Account, host: str) -> None:
    id_ = account.id(Machine.name, host)

    def describe() -> Any:
        response = account.api.settled("ec2", "describe_instances", InstanceIds=[id_])
        return response["Reservations"][0]["Instances"][0]

    instance = poll_until(
        describe,
        lambda instance: instance["State"]["Name"] != "pending",
        seconds=START_SECONDS,
        poll_seconds=api.POLL_SECONDS,
    )
    if (state := instance["State"]["Name"]) != "running":
        raise FailedError(
            f"{host} ({id_}) is {state}, not running. {_reason(instance)}".rstrip(),
            hint="Start it in the EC2 console, then run: bulkhead cloud.apply"
            if state in _ALIVE
            else terminated_hint(_reason(instance)),
        )


def terminated_hint(reason: str) -> str:
    if "KMS" in reason or reason.startswith("Client.InternalError"):
        return (
            "If the account's default key for EBS is a customer managed KMS key, let the operator use it "
            "(docs/aws.md). Then run: bulkhead cloud.apply"
        )
    return "Run: bulkhead cloud.apply"


def _reason(instance: Any) -> str:
    return str(instance.get("StateReason", {}).get("Message", ""))


def _terminated(instances: list[Any]) -> Resource:
    """The terminated instances of one host."""
    last = max(instances, key=lambda instance: instance["LaunchTime"])
    return Resource(
        "", {}, {"ids": [instance["InstanceId"] for instance in instances], "reason": _reason(last)}
    )


def _resource(instance: Any) -> Resource:
    return Resource(
        instance["InstanceId"],
        {
            "type": instance["InstanceType"],
            "address": instance.get("PrivateIpAddress"),
            "own packets only": instance.get("SourceDestCheck", True),
        },
        instance,
    )


def _create_once(
    account: Account,
    part: Part,
    create: Callable[[str], Any],
    is_gone: Callable[[Any], bool],
    predecessors: Iterable[str] = (),
) -> Any:
    """Calls `create` with the first client token that is not spent, and returns the resource.

    Every run tries the same tokens, so a repeated one creates nothing twice. AWS remembers a token for longer
    than it lists the resource, and also after a launch that failed.
    """
    identity = (
        account.environment,
        account.id("network", "main"),
        part.kind,
        part.name,
        *sorted(predecessors),
    )
    for attempt in range(TOKENS):
        text = "\n".join((*identity, str(attempt)) if attempt else identity)
        try:
            resource = create(hashlib.sha256(text.encode()).hexdigest())
        except FailedError as error:
            if code_behind(error) not in _SPENT_TOKEN:
                raise
        else:
            if not is_gone(resource):
                return resource
    raise FailedError(
        f"AWS rejected {TOKENS} client tokens for the {part.kind} {part.name} as already used.",
        hint="They expire after about a day. Then run: bulkhead cloud.apply",
    )
