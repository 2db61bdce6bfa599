"""AWS: an environment in one region of one account."""

import functools
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import groupby
from typing import Any

from botocore.exceptions import ClientError

from bulkhead.cluster.aws import api, balancer, boundary, first_boot, permissions
from bulkhead.cluster.aws.api import FORBIDDEN, Api, code_of, explained
from bulkhead.cluster.aws.balancer import Balancer, Listener, Targets, restore, withdraw
from bulkhead.cluster.aws.bucket import Bucket
from bulkhead.cluster.aws.firewall import Firewall, Rules
from bulkhead.cluster.aws.kinds import Account, Kind, Resource
from bulkhead.cluster.aws.machines import Address, Attachment, Disk, Machine, terminated_hint
from bulkhead.cluster.aws.network import MAIN, Gateway, Network, Routes, Subnet
from bulkhead.cluster.aws.offer import machine_types, offer
from bulkhead.cluster.aws.parts import Offer, compare, in_order, parts, settings_of, takeovers
from bulkhead.cluster.aws.roles import Profile, Role, foreign_profiles
from bulkhead.cluster.cloud_model import Change, HostKey, Instance, Part, Plan, Say, Site, Target
from bulkhead.config.backups import BackupPaths
from bulkhead.config.cloud import Cloud
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.node.aws_first_boot import device_of
from bulkhead.node.load_balancers.cloud_aws import ROUTED
from bulkhead.node.waiting import poll_until

# In the order of discovery; removed in reverse.
KINDS: tuple[Kind, ...] = (
    *(Network(), Gateway(), Routes(), Subnet(), Firewall(), Rules(), Bucket(), Role(), Profile()),
    *(Address(), Disk(), Machine(), Attachment(), Targets(), Balancer(), Listener()),
)
AT_ONCE = 8
LIST_SECONDS = 60
DELETED_AT_ONCE = 10  # parameters in a call


class Aws:
    """Each call has a time limit, and raises an Error that says what to do."""

    def __init__(self, environment: str, cloud: Cloud, backup_paths: BackupPaths | None = None) -> None:
        self._backup_paths = backup_paths or BackupPaths()
        self._account = Account(Api(cloud.region), environment, cloud)
        self._api, self._cloud = self._account.api, cloud
        self._boundary = boundary.Boundary()

    @functools.cached_property
    def _identity(self) -> Mapping[str, str]:
        response: Mapping[str, str] = self._api.call("sts", "get_caller_identity")
        return response

    @functools.cached_property
    def _offer(self) -> Offer:
        return offer(self._api, self._cloud)

    @property
    def _place(self) -> permissions.Place:
        partition = self._identity["Arn"].split(":")[1]
        return permissions.Place(
            partition,
            self._cloud.region,
            self._identity["Account"],
            self._account.environment,
            self._cloud.backup_bucket or "",
            self._cloud.release_bucket or "",
            self._backup_paths,
            "workers" if "workers" in self._cloud.groups else "app_servers",
        )

    def account(self) -> str:
        """The account, region and caller. Raises an error if the credentials are missing or expired."""
        return f"AWS account {self._identity['Account']}, {self._cloud.region}, as {self._identity['Arn']}"

    def require_permissions(self, changes: Sequence[Change] = ()) -> None:
        """Dry runs of EC2's calls. IAM and Elastic Load Balancing have none."""
        if not self._account.resources:
            self._discover()
        account, tagged = self._account, self._account.tagged
        disk = Part(Disk.name, "", {"zone": self._offer.zones[0], "gigabytes": 10})
        attempts: dict[str, dict[str, Any]] = {
            "create_vpc": {"CidrBlock": self._cloud.network, "TagSpecifications": tagged("vpc", "", "")},
            "create_internet_gateway": {"TagSpecifications": tagged("internet-gateway", "", "")},
            "create_volume": Disk().arguments(account, disk),
            "allocate_address": {"Domain": "vpc", "TagSpecifications": tagged("elastic-ip", "", "")},
        }
        # Without a subnet of the environment, EC2 would authorize the launch against the default VPC.
        hosts = (part for part in self._desired() if part.kind == Machine.name)
        if host := next((part for part in hosts if Machine().can_launch(account, part)), None):
            attempts["run_instances"] = Machine().arguments(account, host)
        for change in changes:
            if (change.verb, change.part.kind) == ("remove", Machine.name):
                attempts["terminate_instances"] = {
                    "InstanceIds": [account.id(Machine.name, change.part.name)]
                }
        missing = [
            method for method, arguments in attempts.items() if not self._is_permitted(method, arguments)
        ]
        if missing:
            raise RefusedError(
                f"{self._identity['Arn']} lacks the permissions for: {', '.join(missing)}.",
                hint="`bulkhead cloud.policies` prints the policy that the operator needs.",
            )

    def _is_permitted(self, method: str, arguments: Mapping[str, Any]) -> bool:
        try:
            self._api.raw("ec2", method, DryRun=True, **arguments)
        except ClientError as error:
            if code_of(error) in ("ExpiredToken", "RequestExpired", "AuthFailure"):
                raise explained(error, "ec2", method) from error
            return code_of(error) not in FORBIDDEN  # other errors are about the arguments
        return True

    def _discover(self) -> None:
        self._account.resources.clear()
        for kind in KINDS:
            existing = kind.find(self._account)
            self._account.resources[kind.name] = {
                name: existing[name] for name in sorted(existing, key=in_order)
            }

    def _desired(self) -> Iterable[Part]:
        return parts(self._cloud, self._offer, self._place, self._boundary)

    def _compare(self, existing: Mapping[str, Mapping[str, Resource]], *, remove: bool = False) -> Plan:
        self._boundary = boundary.read(self._api, self._place)
        plan = compare(iter(self._desired()), existing, remove=remove)
        notes = (*plan.notes, *foreign_profiles(self._account), self._boundary.problem)
        return replace(plan, notes=tuple(filter(None, notes)))

    def plan(self, *, remove: bool = False) -> Plan:
        """How the cloud differs from the description. `remove`: also remove hosts that it does not have."""
        self._discover()
        return self._compare(self._account.resources, remove=remove)

    def replacement(self, host: str) -> Plan:
        """The plan that recreates a host's instance, keeping its address and data disk."""
        self._discover()
        machines = {part.name: part for part in self._desired() if part.kind == Machine.name}
        if host not in machines:
            raise SettingsError(f"There is no host {host!r}.", hint=f"Hosts: {', '.join(machines)}.")
        without = {
            kind: {
                name: resource
                for name, resource in existing.items()
                if kind not in _WITH_HOST or name != host
            }
            for kind, existing in self._account.resources.items()
        }
        for name, port in without[Targets.name].items():
            hosts = port.settings["hosts"] - {host}
            without[Targets.name][name] = Resource(port.id, {**port.settings, "hosts": hosts})
        plan = self._compare(without)
        if host not in self._account.resources[Machine.name]:
            return plan
        # As late as possible: if an earlier change fails, the host is still there.
        first = next(index for index, change in enumerate(plan.changes) if change.part.kind == Machine.name)
        changes = (*plan.changes[:first], Change("remove", machines[host]), *plan.changes[first:])
        return replace(plan, changes=changes)

    def removal(self) -> Plan:
        """The plan that removes everything but the data."""
        self._discover()
        disks = self._account.resources[Disk.name]
        changes = tuple(
            Change("remove", Part(kind.name, name))
            for kind in reversed(KINDS)
            if kind.name not in _KEPT
            for name in self._account.resources[kind.name]
        )
        notes = tuple(
            f"{disk.id}  {name}, {disk.settings['gigabytes']} GB in {disk.settings['zone']}: "
            f"aws ec2 delete-volume --region {self._cloud.region} --volume-id {disk.id}"
            for name, disk in disks.items()
        )
        buckets = tuple(
            f"{name}: empty it in the S3 console, which also deletes old versions, then: aws s3 rb s3://{name}"
            for name in self._account.resources[Bucket.name]
        )
        return Plan(changes, notes + buckets)

    def carry_out(self, changes: Sequence[Change], say: Say) -> None:
        """Applies the changes of one kind in parallel, because none depends on another of its kind."""
        kinds = {kind.name: kind for kind in KINDS}
        for (verb, name), group in groupby(changes, lambda change: (change.verb, change.part.kind)):
            batch = list(group)
            shown = ", ".join(change.part.name for change in batch[:6])
            say(f"{verb} {name}: {shown}{f' and {len(batch) - 6} more' if len(batch) > 6 else ''}")
            self._all(functools.partial(self._apply, kinds[name]), batch)
        if any(change.verb == "remove" for change in changes):
            self._forget_keys()

    def _all(self, apply: Callable[[Change], None], changes: Sequence[Change]) -> None:
        """Waits for all calls, then raises the first error."""
        if len(changes) == 1:
            apply(changes[0])
            return
        with ThreadPoolExecutor(AT_ONCE) as pool:
            running = [pool.submit(apply, change) for change in changes]
        for future in running:
            future.result()

    def _apply(self, kind: Kind, change: Change) -> None:
        part, existing = change.part, self._account.resources.setdefault(kind.name, {})
        if change.verb == "remove":
            kind.remove(self._account, part.name, existing[part.name])
            del existing[part.name]
            return
        if change.verb == "create":
            existing[part.name] = kind.create(self._account, part)
        if missing := settings_of(part, existing[part.name]) if change.verb == "create" else change.settings:
            kind.correct(self._account, part, existing[part.name], missing)

    def instances(self) -> tuple[Instance, ...]:
        hosts = [part for part in self._desired() if part.kind == Machine.name]
        # AWS may need a moment to list a new host.
        running = poll_until(
            lambda: Machine().find(self._account),
            lambda listing: listing.keys() >= {part.name for part in hosts},
            seconds=LIST_SECONDS,
            poll_seconds=api.POLL_SECONDS,
        )
        self._account.resources[Machine.name] = running
        if missing := [part.name for part in hosts if part.name not in running]:
            ended = self._account.resources["ended hosts"].get(missing[0])
            reason = ended.more["reason"] if ended else ""
            raise FailedError(
                f"AWS lists no instance of {listed(missing)}. {reason}".rstrip(), hint=terminated_hint(reason)
            )
        # A host can still have the type that the description had before.
        types = machine_types(self._api, {running[part.name].settings["type"] for part in hosts})
        return tuple(
            Instance(
                name=part.name,
                group=part.more["group"],
                public_address=running[part.name].more.get("PublicIpAddress", ""),
                private_address=part.settings["address"],
                memory_megabytes=types[running[part.name].settings["type"]].memory_megabytes,
                interface=running[part.name].more["NetworkInterfaces"][0]["NetworkInterfaceId"],
                key_id=running[part.name].id,
                raw_disk=self._raw_disk(part),
            )
            for part in hosts
        )

    def _raw_disk(self, host: Part) -> str:
        disk = self._account.resources.get(Disk.name, {}).get(host.name)
        return str(device_of(disk.id)) if disk and host.more["group"] == first_boot.RAW_DISK else ""

    def site(self) -> Site:
        existing = self._account.resources
        public = existing[Balancer.name].get(MAIN)
        zones = self._offer.zones
        return Site(
            zones=zones,
            endpoint=public.more["endpoint"] if public else "",
            elastic={
                name: (address.more["address"], address.id)
                for name, address in existing[Address.name].items()
            },
            route_tables=(existing[Routes.name][MAIN].id,)
            if ROUTED in takeovers(self._cloud, len(zones))
            else (),
        )

    def host_keys(self, instances: Sequence[Instance]) -> Mapping[str, HostKey]:
        """The keys that hosts have published so far, by host."""
        names = {parameter.key_id: parameter.name for parameter in instances}
        keys = {}
        for instance in self._parameters():
            fields = instance["Value"].split()
            name = names.get(instance["Name"].rpartition("/")[2])
            if name and len(fields) == 3:
                keys[name] = HostKey(" ".join(fields[:2]), fields[2])
        return keys

    def _parameters(self) -> Iterable[Any]:
        path = f"/bulkhead/{self._account.environment}/{permissions.KEYS}"
        return self._api.pages("ssm", "get_parameters_by_path", "Parameters", Path=path)

    def _forget_keys(self) -> None:
        """Removes the keys of terminated hosts."""
        running = {instance.id for instance in self._account.resources[Machine.name].values()}
        names = [
            parameter["Name"]
            for parameter in self._parameters()
            if parameter["Name"].rpartition("/")[2] not in running
        ]
        for first in range(0, len(names), DELETED_AT_ONCE):
            self._api.call("ssm", "delete_parameters", Names=names[first : first + DELETED_AT_ONCE])

    def targets(self) -> tuple[Target, ...]:
        """The health of the hosts behind the cloud's own load balancer."""
        return balancer.targets(self._account)

    def require_spare(self, host: str) -> None:
        """Refuses if the cloud's own load balancer has no other healthy target."""
        balancer.require_spare(self._account, host)

    def withdraw(self, host: str) -> None:
        """Takes a load balancer out of the cloud's own, and waits while it drains. Requires a spare."""
        withdraw(self._account, host)

    def restore(self, host: str, *, wait: bool = True) -> None:
        """Registers it again. With `wait`, returns once it gets connections."""
        restore(self._account, host, wait=wait)

    def policies(self) -> Mapping[str, Any]:
        """The permissions of the operator and of each kind of host."""
        # No EC2 calls: these credentials may have no permissions yet.
        hosts = takeovers(self._cloud, len(self._cloud.all_zones))
        return {
            "operator": permissions.operator(self._place, removes=False),
            "operator, to replace and remove": permissions.operator(self._place, removes=True),
            "permissions boundary": permissions.boundary(self._place),
            **{group: permissions.host(self._place, group, hosts) for group in sorted(self._cloud.groups)},
        }


_WITH_HOST = (Machine.name, Attachment.name)
_KEPT = (Disk.name, Attachment.name, Bucket.name)
