"""Plans which virtual IPs move, and between which load balancers."""

from collections.abc import Mapping
from dataclasses import dataclass

from bulkhead.config.inventory import VirtualAddress
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.status.host_facts import HostFacts


@dataclass(frozen=True)
class Move:
    address: VirtualAddress
    owner: str
    wanted: str

    def __str__(self) -> str:
        return f"{self.address.name} ({self.address.address}): {self.owner} -> {self.wanted}"


def owners_of(nodes: Mapping[str, HostFacts], address: VirtualAddress) -> list[str]:
    return [name for name, node in nodes.items() if address.address in (node.addresses or ())]


def home(addresses: tuple[VirtualAddress, ...], nodes: Mapping[str, HostFacts]) -> list[Move]:
    """The moves that return every address to its owner in the inventory."""
    for address in addresses:
        if address.owner not in nodes:
            raise RefusedError(
                f"The inventory assigns {address.name} to {address.owner}, which is not a load balancer.",
                hint="Correct virtual_addresses in the inventory.",
            )
    return [
        Move(address, owner, address.owner)
        for address in addresses
        for owner in owners_of(nodes, address)
        if owner != address.owner
    ]


def away(
    target: str | None, addresses: tuple[VirtualAddress, ...], nodes: Mapping[str, HostFacts]
) -> list[Move]:
    """The moves of one address, or of all addresses of a load balancer, to the next load balancer. `what`
    names either; None means the only load balancer that has addresses."""
    names = list(nodes)
    if len(names) < 2:
        raise RefusedError(
            "There is only one load balancer, so its virtual IPs cannot fail over.",
            hint="Add a second one to the inventory.",
        )
    return [
        Move(address, owner, names[(names.index(owner) + 1) % len(names)])
        for address in addresses
        for owner in owners_of(nodes, address)
        if target in (address.name, address.address) or owner == _source(target, addresses, nodes)
    ]


def _source(
    operand: str | None, addresses: tuple[VirtualAddress, ...], nodes: Mapping[str, HostFacts]
) -> str | None:
    """The load balancer that gives up all its addresses; None if `operand` is an address."""
    if operand in nodes:
        return operand
    if operand is not None:
        if operand in {known for address in addresses for known in (address.name, address.address)}:
            return None
        known = ", ".join([*nodes, *(address.name for address in addresses)])
        raise SettingsError(
            f"{operand!r} is not a load balancer or virtual IP in the inventory.",
            hint=f"Choose from: {known}.",
        )
    busy = [name for name in nodes if any(name in owners_of(nodes, address) for address in addresses)]
    if len(busy) != 1:
        raise SettingsError(
            f"{' and '.join(busy) or 'No load balancer'} {'have' if busy else 'has'} virtual IPs.",
            hint=f"Name a load balancer or an address: bulkhead lb.failover {busy[0] if busy else 'HOST'}",
        )
    return busy[0]
