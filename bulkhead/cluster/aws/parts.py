"""Everything that an environment needs in AWS, in the order of creation. No I/O."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from bulkhead.cluster.aws.balancer import Balancer, Listener, Targets
from bulkhead.cluster.aws.boundary import Boundary
from bulkhead.cluster.aws.bucket import bucket_part
from bulkhead.cluster.aws.firewall import Firewall, Rules, rules
from bulkhead.cluster.aws.kinds import Resource
from bulkhead.cluster.aws.machines import Address, Attachment, Disk, Machine
from bulkhead.cluster.aws.network import MAIN, Gateway, Network, Routes, Subnet
from bulkhead.cluster.aws.permissions import Place, host
from bulkhead.cluster.aws.roles import Profile, Role
from bulkhead.cluster.cloud_model import Change, Part, Plan
from bulkhead.config import machines as planned
from bulkhead.config.cloud import Cloud
from bulkhead.config.machines import machines, public_names, translated, zone_network
from bulkhead.node.load_balancers.cloud_aws import ELASTIC, ROUTED, SECONDARY


@dataclass(frozen=True)
class Image:
    """Debian's image for a kind of processor."""

    id: str
    root: str  # the name of its disk


@dataclass(frozen=True)
class MachineType:
    memory_megabytes: int
    processor: str
    has_nvme: bool = True
    addresses: int = 50  # IPv4 addresses on one interface


@dataclass(frozen=True)
class Offer:
    """What the region offers for the description."""

    zones: tuple[str, ...]
    types: Mapping[str, MachineType]
    images: Mapping[str, Image]  # by processor
    unavailable: frozenset[tuple[str, str]] = frozenset()  # type and zone


def takeovers(cloud: Cloud, zones: int) -> tuple[str, ...]:
    """What a load balancer moves: the internal address, and the public ones unless AWS balances."""
    internal = SECONDARY if zones == 1 else ROUTED
    return (internal,) if cloud.addresses == "nlb" else (internal, ELASTIC)


def parts(cloud: Cloud, offer: Offer, place: Place, boundary: Boundary | None = None) -> Iterator[Part]:
    boundary = boundary or Boundary()
    zones = len(offer.zones)
    hosts = machines(cloud, zones)
    yield Part(Network.name, MAIN, {"range": cloud.network}, shown=cloud.network)
    yield Part(Gateway.name, MAIN, {"attached": True})
    yield Part(Routes.name, MAIN, {"internet": True})
    for number, zone in enumerate(offer.zones):
        network = str(zone_network(cloud, number))
        yield Part(Subnet.name, zone, {"range": network, "zone": zone, "routed": True}, shown=network)
    if cloud.addresses == "nlb":  # before the hosts cost money: many new accounts may not create one
        yield Part(Balancer.name, MAIN, {"all zones": cloud.cross_zone})
    groups = sorted(cloud.groups)
    for group in groups:
        yield Part(Firewall.name, group)
    for group in groups:
        yield Part(Rules.name, group, {"rules": rules(cloud, group)})
    for bucket in cloud.buckets:
        yield bucket_part(bucket, cloud.deleted_versions_days)
    # An outdated boundary would take permissions from the hosts of a role that has none yet.
    bounded = {"boundary": boundary.arn} if boundary.arn and not boundary.problem else {}
    for group in groups:
        yield Part(
            Role.name,
            group,
            {**bounded, "policy": host(place, group, takeovers(cloud, zones))},
            {"boundary": boundary.arn, "boundary problem": boundary.problem},
        )
    for group in groups:
        yield Part(Profile.name, group, {"role": True})
    for name in public_names(cloud):
        yield Part(Address.name, name)
    with_data = [machine for machine in hosts if machine.data_gigabytes]
    for machine in with_data:
        yield Part(
            Disk.name,
            machine.name,
            {"gigabytes": machine.data_gigabytes, "zone": offer.zones[machine.zone]},
            shown=f"{machine.data_gigabytes} GB, encrypted, in {offer.zones[machine.zone]}",
        )
    for machine in hosts:
        image = offer.images[offer.types[machine.type].processor]
        yield Part(
            Machine.name,
            machine.name,
            {
                "type": machine.type,
                "address": machine.address,
                **({"own packets only": False} if machine.group == "load_balancers" else {}),
            },
            {
                "group": machine.group,
                "zone": offer.zones[machine.zone],
                "image": image.id,
                "root": image.root,
                "disk_gigabytes": machine.disk_gigabytes,
                "translated": tuple(translated(cloud, machine).values()),
            },
            f"{machine.type}, {machine.address} in {offer.zones[machine.zone]}",
            _unsuitable(cloud, offer, machine),
        )
    for machine in with_data:
        yield Part(Attachment.name, machine.name)
    if cloud.addresses == "nlb":
        balancers = frozenset(machine.name for machine in hosts if machine.group == "load_balancers")
        ports = [str(port) for port in sorted(set(cloud.ports))]
        for port in ports:
            yield Part(Targets.name, port, {"hosts": balancers})
        for port in ports:
            yield Part(Listener.name, port)


def _unsuitable(cloud: Cloud, offer: Offer, machine: planned.Machine) -> str:
    """Why the host's instance type would not work; empty if it would."""
    type_, zone = offer.types[machine.type], offer.zones[machine.zone]
    takes_secondary = machine.group == "load_balancers" and SECONDARY in takeovers(cloud, len(offer.zones))
    addresses = 1 + len(translated(cloud, machine)) + takes_secondary
    if (machine.type, zone) in offer.unavailable:
        return f"{machine.type} is not offered in {zone}. Set another `type` or other `zones` in cloud.yml."
    if machine.data_gigabytes and not type_.has_nvme:
        return (
            f"{machine.type} has no NVMe, which a data disk needs. Set a Nitro type such as t3 in cloud.yml."
        )
    if addresses > type_.addresses:
        return (
            f"{machine.type} has {type_.addresses} addresses on an interface, and the host needs "
            f"{addresses}. Set a larger `type` in cloud.yml."
        )
    return ""


# What cannot be corrected, and what to do. With `True`, it blocks all other changes.
_REPLACE = ("Run `bulkhead cloud.replace {name}`.", False)
_REVERT = ("Correct it in cloud.yml: it cannot be changed on an existing resource.", True)
_FIXED = {
    (Machine.name, "type"): _REPLACE,
    (Machine.name, "address"): _REPLACE,
    (Disk.name, "gigabytes"): ("Change it in the EC2 console, then run `resize2fs` on the host.", False),
    (Disk.name, "zone"): ("Set `zones` as before, or delete the disk if nobody needs its data.", True),
    (Network.name, "range"): _REVERT,
    (Subnet.name, "range"): _REVERT,
    (Subnet.name, "zone"): _REVERT,
}


def compare(
    wanted: Iterator[Part], resources: Mapping[str, Mapping[str, Resource]], *, remove: bool = False
) -> Plan:
    """The changes from the existing resources to the desired ones."""
    changes: list[Change] = []
    notes: list[str] = []
    obstacles: list[str] = []
    hosts = set()
    for part in wanted:
        if part.kind == Machine.name:
            hosts.add(part.name)
        present = resources.get(part.kind, {}).get(part.name)
        if present is None:
            changes.append(Change("create", part))
            if part.obstacle and not any(obstacle.endswith(part.obstacle) for obstacle in obstacles):
                obstacles.append(f"{part.kind} {part.name}: {part.obstacle}")
            continue
        if present.unmanaged:
            notes.append(f"{part.kind} {part.name}: {present.unmanaged}")
            continue
        different = [key for key, value in part.settings.items() if present.settings.get(key) != value]
        for key in (key for key in different if (part.kind, key) in _FIXED):
            advice, blocks = _FIXED[part.kind, key]
            actual, desired = present.settings.get(key), part.settings[key]
            (obstacles if blocks else notes).append(
                f"{part.kind} {part.name}: {key} is {actual}, not {desired}. {advice.format(name=part.name)}"
            )
        if corrected := tuple(key for key in different if (part.kind, key) not in _FIXED):
            changes.append(Change("change", part, corrected))
    gone = [name for name in resources.get(Machine.name, {}) if name not in hosts]
    if remove:
        changes += [Change("remove", Part(Machine.name, name)) for name in gone]
    else:
        notes += [
            f"host {name} is no longer in cloud.yml. Drain it, then run `bulkhead cloud.apply --remove`."
            for name in gone
        ]
    return Plan(tuple(changes), tuple(notes), tuple(obstacles))


def in_order(name: str) -> tuple[str, int]:
    """Sorts db2 before db10."""
    prefix = name.rstrip("0123456789")
    return prefix, int(name[len(prefix) :] or 0)


def settings_of(part: Part, present: Resource) -> tuple[str, ...]:
    """The settings that a new resource still needs."""
    return tuple(key for key, value in part.settings.items() if present.settings.get(key) != value)
