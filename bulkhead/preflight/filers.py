"""Pairs of filers: two dedicated hosts, and an address that can move between them."""

import ipaddress
from collections.abc import Iterator, Mapping

from bulkhead.config.environment import Volume
from bulkhead.config.problem import Problem, listed
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    return [
        problem
        for index, volume in cluster.volumes.items()
        if volume.peer
        for rule in (_hosts, _network, _unused_address)
        for problem in rule(cluster, index, volume)
    ]


def _hosts(cluster: Cluster, index: int, volume: Volume) -> Iterator[Problem]:
    others = [host for host in cluster.group("filers") if host != volume.filer]
    if volume.peer not in others:
        yield Problem(
            cluster.within("volumes", index, "peer"),
            f"the peer {volume.peer} of {volume.id} is not a second host of the group "
            f"{cluster.group_name('filers')}",
            str(volume.peer),
            f"Use one of {listed(others)}." if others else "Add a second filer to the group.",
        )
        return
    for field, host in (("filer", str(volume.filer)), ("peer", str(volume.peer))):
        where = cluster.within("volumes", index, field)
        if tiers := [cluster.group_name(tier) for tier in cluster.tiers_of(host) if tier != "filers"]:
            yield Problem(
                where,
                f"{host} is in the pair of {volume.id}, but also in {listed(tiers)}",
                host,
                "Use two dedicated hosts: a filer reboots itself when its peer takes over during a failure.",
            )
        shared = [
            other.id
            for other in cluster.volumes.values()
            if other != volume and host in (other.filer, other.peer)
        ]
        if shared:
            yield Problem(
                where,
                f"{host} is in the pair of {volume.id}, but also has {listed(shared)}",
                host,
                "A pair has one volume. Put the others on other filers.",
            )


def _network(cluster: Cluster, index: int, volume: Volume) -> Iterator[Problem]:
    """The role checks the interfaces, which the inventory does not describe."""
    if obstacle := _obstacle(cluster, volume):
        reason, hint = obstacle
        yield Problem(
            cluster.within("volumes", index, "address"),
            f"the address {volume.address} of {volume.id} cannot move between its filers: {reason}",
            str(volume.address),
            hint,
        )


def _obstacle(cluster: Cluster, volume: Volume) -> tuple[str, str] | None:
    if cluster.variable("cloud") is not None:
        return "a cloud's network ignores ARP", "Use a single filer, or mount the cloud's file system."
    if cluster.variable("internal_network") is None:
        return "the hosts share no network", "Connect them to a private VLAN, and set internal_network to it."
    filers = [host for host in (volume.filer, volume.peer) if host and host in cluster.hosts]
    try:
        network = ipaddress.ip_network(str(cluster.variable("internal_network")))
        addresses = {
            host: ipaddress.ip_address(str(cluster.hosts[host].get("node_address"))) for host in filers
        }
    except ValueError:
        return None  # the schema reports it
    if outside := [f"{host} ({address})" for host, address in addresses.items() if address not in network]:
        return (
            f"internal_network ({network}) lacks {listed(outside)}",
            "Set node_address to an address in it.",
        )
    address = ipaddress.ip_address(str(volume.address))
    if address not in network or address in (network[0], network[-1]):
        return f"it is not a host address in internal_network ({network})", "Use a free address in it."
    return None


def _unused_address(cluster: Cluster, index: int, volume: Volume) -> Iterator[Problem]:
    vips = cluster.variable("virtual_addresses")
    users = [
        *(
            host
            for host, variables in cluster.hosts.items()
            if volume.address in (variables.get("ansible_host"), variables.get("node_address"))
        ),
        *(
            f"the virtual IP {vip.get('name')}"
            for vip in (vips if isinstance(vips, list) else ())
            if isinstance(vip, Mapping) and vip.get("address") == volume.address
        ),
        *(
            other.id
            for number, other in cluster.volumes.items()
            if number < index and other.address == volume.address
        ),
    ]
    if users:
        yield Problem(
            cluster.within("volumes", index, "address"),
            f"the address {volume.address} of {volume.id} also belongs to {listed(users)}",
            str(volume.address),
            "Use a free address: it moves between the two filers.",
        )
