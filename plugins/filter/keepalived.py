"""Turns the inventory's virtual IPs (VIPs) into VRRP instances of role keepalived."""

import ipaddress
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ansible.errors import AnsibleFilterError

from bulkhead.config.inventory import moved_by_cloud
from bulkhead.config.shape import interface_of

Networks = Sequence[Mapping[str, Any]]

FIRST_PRIORITY = 250
LARGEST_STEP = 20
LAST_ROUTER_ID = 255
# The host variable with a load balancer's own address, for virtual IPs of the same family.
OWN_ADDRESS = {4: "node_address", 6: "node_address_ipv6"}


def router_ids(addresses: Iterable[str], used: Mapping[str, int] | None = None) -> list[int]:
    """The VRRP router id of each address: its current one (`used`), or its last byte, or the next free
    number. If load balancers used different ids for an address, both would own it (split-brain)."""
    used = used or {}
    # Ids of removed addresses stay reserved: a load balancer that is not converged yet still uses them.
    taken = set(used.values())
    ids = []
    for address in addresses:
        number = used.get(address)
        if number is None:
            number = ipaddress.ip_address(address).packed[-1] or 1
            while number in taken:
                number = number % LAST_ROUTER_ID + 1
        taken.add(number)
        ids.append(number)
    return ids


def priority(host: str, owner: str, load_balancers: Sequence[str]) -> int:
    """The owner has the highest priority, then the load balancers after it in inventory order. The steps
    between priorities keep two load balancers from taking an address at the same time; larger steps delay the
    last one."""
    rank = (load_balancers.index(host) - load_balancers.index(owner)) % len(load_balancers)
    step = max(1, min(LARGEST_STEP, (FIRST_PRIORITY - 1) // len(load_balancers)))
    return FIRST_PRIORITY - rank * step


def own_address(host: str, family: int, name: str, hostvars: Mapping[str, Mapping[str, Any]]) -> str:
    variable = OWN_ADDRESS[family]
    address = hostvars[host].get(variable)
    if not address:
        raise ValueError(
            f"the virtual IP {name} needs an IPv{family} address of load balancer {host}. "
            f"Set {variable} of each load balancer"
        )
    return str(address)


def vrrp_interface(host: str, address: str, peers: Mapping[str, str], networks: Networks) -> str:
    """The interface for VRRP between the load balancers. keepalived sends only there, and a router would not
    pass the packets on: each load balancer would then take every address."""
    try:
        link = interface_of(address, networks)
    except ValueError as error:
        raise ValueError(
            f"load balancer {host} sends VRRP from its own address, but {error}. "
            "Add the network and its interface to node_networks, or correct the address"
        ) from None
    network = ipaddress.ip_interface(link["cidr"]).network
    for peer, peer_address in peers.items():
        if ipaddress.ip_address(peer_address) not in network:
            raise ValueError(
                f"load balancers {host} ({address}) and {peer} ({peer_address}) must share a network, "
                f"but {peer_address} is not in {network}. Give them addresses in the same network"
            )
    return str(link["interface"])


def keepalived_instances(
    virtual_addresses: Sequence[Mapping[str, Any]],
    host: str,
    load_balancers: Sequence[str],
    hostvars: Mapping[str, Mapping[str, Any]],
    node_networks: Networks,
    in_cloud: bool = False,
) -> list[dict[str, Any]]:
    """The VRRP instances of this host, one for each virtual IP."""
    instances = []
    ids = router_ids(vip["address"] for vip in virtual_addresses)
    for entry, router_id in zip(virtual_addresses, ids, strict=True):
        name, owner = entry["name"], entry["owner"]
        if owner not in load_balancers:
            known = ", ".join(load_balancers)
            raise ValueError(f"the owner {owner} of {name} is not a load balancer. Use one of {known}")
        family = ipaddress.ip_address(entry["address"]).version
        link = interface_of(entry["address"], node_networks)
        source = own_address(host, family, name, hostvars)
        peers = {peer: own_address(peer, family, name, hostvars) for peer in load_balancers if peer != host}
        instances.append(
            {
                "name": name,
                # A cloud's network has no neighbours: all but the host's address goes through its router.
                "address": _exact(entry["address"]) if in_cloud else link["cidr"],
                "interface": link["interface"],
                "vrrp_interface": vrrp_interface(host, source, peers, node_networks),
                "router_id": router_id,
                "priority": priority(host, owner, load_balancers),
                "source": source,
                "peers": list(peers.values()),
            }
        )
    return instances


def keepalived_used_router_ids(
    instances: Sequence[Mapping[str, Any]], reports: Iterable[Sequence[str]]
) -> list[dict[str, Any]]:
    """The instances with the router ids that the load balancers already use. `reports` has the lines
    `ADDRESS/PREFIX NUMBER` of each load balancer, always in the same order."""
    used: dict[str, int] = {}
    for lines in reports:
        for address, number in map(str.split, lines):
            used.setdefault(_plain(address), int(number))
    numbers = router_ids([_plain(instance["address"]) for instance in instances], used)
    return [{**instance, "router_id": number} for instance, number in zip(instances, numbers, strict=True)]


def keepalived_bare_interfaces(instances: Sequence[Mapping[str, Any]], output: Sequence[str]) -> list[str]:
    """Interfaces that have only virtual IPs. When the last address goes, the kernel removes the routes
    of such an interface. `output` has the lines of `ip -4 -oneline address show`."""
    carrying = {
        instance["interface"]
        for instance in instances
        if ipaddress.ip_interface(instance["address"]).version == 4
    }
    virtual = {_plain(instance["address"]) for instance in instances}
    fields = [line.split() for line in output]
    return sorted(carrying - {row[1] for row in fields if _plain(row[3]) not in virtual})


def _exact(address: str) -> str:
    parsed = ipaddress.ip_address(address)
    return f"{parsed}/{parsed.max_prefixlen}"


def _plain(address: str) -> str:
    return str(ipaddress.ip_interface(address).ip)


def keepalived_hand_over_peers(instances: Sequence[Mapping[str, Any]]) -> list[dict[str, str]]:
    """The other load balancers' addresses, with this host's interface to each. A hand-over forwards
    connections to them."""
    pairs = [(peer, instance["vrrp_interface"]) for instance in instances for peer in instance["peers"]]
    return [{"address": address, "interface": interface} for address, interface in dict(pairs).items()]


def keepalived_guarded(instances: Sequence[Mapping[str, Any]]) -> list[dict[str, str]]:
    """The fields of each instance that bulkhead-address-guard needs."""
    return [{key: str(instance[key]) for key in ("name", "address", "interface")} for instance in instances]


def keepalived_cloud_addresses(
    virtual_addresses: Iterable[Mapping[str, Any]], private_addresses: Mapping[str, str]
) -> list[dict[str, Any]]:
    """The settings of bulkhead-cloud-addresses for each VIP that it moves. `private_addresses`: this
    host's, by VIP name."""
    addresses = []
    for entry in filter(moved_by_cloud, virtual_addresses):
        name = entry["name"]
        if entry.get("elastic_ip") and name not in private_addresses:
            raise AnsibleFilterError(
                f"cloud_private_addresses has nothing for {name}. Add a secondary address of this host."
            )
        addresses.append(
            {
                "name": name,
                "address": str(ipaddress.ip_address(entry["address"])),
                "elastic_ip": entry.get("elastic_ip") or "",
                "private_address": private_addresses[name] if entry.get("elastic_ip") else "",
                "route_tables": list(entry.get("route_tables") or ()),
            }
        )
    return addresses


def keepalived_floating_ips(virtual_addresses: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The public addresses, which the operator's script moves, in the same format."""
    return [
        {"name": vip["name"], "address": _plain(vip["address"]), "private_address": ""}
        for vip in virtual_addresses
        if vip["kind"] == "public"
    ]


class FilterModule:
    def filters(self) -> dict[str, Any]:
        def filtered(*arguments: Any) -> list[dict[str, Any]]:
            try:
                return keepalived_instances(*arguments)
            except ValueError as error:
                raise AnsibleFilterError(f"virtual_addresses: {error}.") from error

        return {
            "keepalived_instances": filtered,
            "keepalived_used_router_ids": keepalived_used_router_ids,
            "keepalived_bare_interfaces": keepalived_bare_interfaces,
            "keepalived_hand_over_peers": keepalived_hand_over_peers,
            "keepalived_guarded": keepalived_guarded,
            "keepalived_cloud_addresses": keepalived_cloud_addresses,
            "keepalived_floating_ips": keepalived_floating_ips,
        }
