"""The hosts of a cloud environment: their names, zones and addresses, and who may connect to whom.

All of it follows from `cloud` alone. So a host that is replaced gets its address back, and the others need no
change.
"""

import ipaddress
from dataclasses import dataclass

from bulkhead.config.cloud import GROUPS, Cloud
from bulkhead.config.tiers import JOURNAL_PORT, TIERS

NAMES = {group: TIERS[group].prefix for group in GROUPS}
ZONE_PREFIX = 18  # four networks in a /16
GROUP_SIZE = 1024  # addresses of a group in each zone
FIRST = 10  # AWS keeps the first four addresses of a network, and the virtual IP comes before the hosts

EVERYONE, OPERATORS = "everyone", "operators"  # sources that are not groups


@dataclass(frozen=True)
class Machine:
    name: str
    group: str
    type: str
    zone: int  # index in the environment's zones
    address: str  # private
    disk_gigabytes: int
    data_gigabytes: int


@dataclass(frozen=True)
class Opening:
    """Ports of a group that others may connect to."""

    group: str
    protocol: str  # tcp, udp, icmp or vrrp
    first: int
    last: int
    sources: tuple[str, ...]  # groups, networks, EVERYONE or OPERATORS
    why: str


def zone_network(cloud: Cloud, zone: int) -> ipaddress.IPv4Network:
    return list(ipaddress.IPv4Network(cloud.network).subnets(new_prefix=ZONE_PREFIX))[zone]


def machines(cloud: Cloud, zones: int) -> tuple[Machine, ...]:
    """Every host, spread over the zones."""
    return tuple(
        Machine(
            name=f"{NAMES[group]}{number + 1}",
            group=group,
            type=cloud.groups[group].type,
            zone=number % zones,
            address=str(_start(cloud, group, number % zones) + FIRST + number // zones),
            disk_gigabytes=cloud.groups[group].disk_gigabytes,
            data_gigabytes=cloud.groups[group].data_gigabytes,
        )
        for group in GROUPS
        if group in cloud.groups
        for number in range(cloud.groups[group].count)
    )


def _start(cloud: Cloud, group: str, zone: int) -> ipaddress.IPv4Address:
    return zone_network(cloud, zone)[GROUPS.index(group) * GROUP_SIZE]


def public_names(cloud: Cloud) -> tuple[str, ...]:
    """Names of the public virtual IPs: one for each load balancer, or none behind the cloud's own."""
    if cloud.addresses == "nlb":
        return ()
    return tuple(f"public{number + 1}" for number in range(cloud.groups["load_balancers"].count))


def translated(cloud: Cloud, machine: Machine) -> dict[str, str]:
    """The private address for each public virtual IP that the load balancer may have."""
    own = ipaddress.IPv4Address(machine.address)
    return {
        name: str(own + 64 * (number + 1))
        for number, name in enumerate(public_names(cloud) if machine.group == "load_balancers" else ())
    }


def internal_address(cloud: Cloud, zones: int) -> str:
    """The internal virtual IP. An address in a zone's network cannot leave that zone, so with several
    zones it is outside the network, and is reached through a route."""
    if zones == 1:
        return str(_start(cloud, "load_balancers", 0) + FIRST - 1)
    return str(ipaddress.IPv4Network(cloud.network).broadcast_address + 1 + FIRST)


def openings(cloud: Cloud) -> tuple[Opening, ...]:
    """Everything that the hosts accept. Sources are limited to groups that exist."""
    accepted = [
        Opening("load_balancers", "tcp", port, port, (EVERYONE,), "users")
        for port in sorted(set(cloud.ports))
    ]
    # The group of each tier that has hosts. The database hosts are also the witnesses.
    groups = {group: group for group in cloud.groups} | {"witnesses": "databases"}
    for group in cloud.groups:
        accepted.append(Opening(group, "tcp", 22, 22, (OPERATORS,), "SSH"))
        # Packets in the cloud can be larger than those of the internet: 3/4 is "fragmentation needed".
        accepted.append(Opening(group, "icmp", 3, 4, (EVERYONE,), "path MTU discovery"))
        accepted += [
            Opening(group, "tcp", JOURNAL_PORT.first, JOURNAL_PORT.first, (sender,), JOURNAL_PORT.purpose)
            for sender in cloud.groups
        ]
        accepted += [
            Opening(group, port.protocol, port.first, port.last or port.first, sources, port.purpose)
            for port in dict.fromkeys(
                port for tier in groups if groups[tier] == group for port in TIERS[tier].all_ports
            )
            if (sources := tuple(groups[source] for source in port.sources if source in groups))
        ]
    accepted += [
        Opening(extra.group, "tcp", extra.port, extra.port, extra.sources, "extra_ports")
        for extra in cloud.extra_ports
    ]
    return tuple(accepted)
