"""Asks before a host's first firewall closes a port that is in use."""

import contextlib
import ipaddress
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatch

from pydantic import ValidationError

from bulkhead.cluster.connections import Connections
from bulkhead.config.firewall import POSTGRES_PORT, WEB_PORTS, OpenPort
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.config.tiers import TIERS
from bulkhead.operations.commands.converge.question import Question

READ_SOCKETS = "test -e /etc/bulkhead/firewall.nft || ss --no-header --numeric --tcp --udp --all --cgroup"
# Besides the tiers' own: Bulkhead's other services, and Debian's clients for DHCP, DNS and time.
OWN_UNITS = (
    *("bulkhead-*", "request-*", "prometheus-*", "valkey-*", "epmd.*", "pgb*", "restic-rest-server.*"),
    *("rpc*", "ssh.*", "systemd-*", "networking.*", "ifup@*", "dhcpcd.*", "chrony.*", "ntpsec.*"),
)
_SOCKET = re.compile(r"(?m)^(tcp|udp) +(\S+) +\d+ +\d+ +(\S+):(\d+) +(\S+):\S+(?: +cgroup:\S*?([^/\s]*))? *$")

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


@dataclass(frozen=True)
class Socket:
    protocol: str
    state: str
    address: Address
    port: int
    peer: Address
    unit: str  # empty for one of the kernel, such as WireGuard's


def questions(inventory: Inventory, connections: Connections) -> Iterator[Question]:
    undecided = [host for host in inventory.everyone.values() if "firewall_enabled" not in host.variables]
    results = connections.map_hosts(undecided, lambda host: connections.run(host, READ_SOCKETS).stdout)
    hosts_by_port = defaultdict(list)
    for name, output in results.items():
        for port in closed_ports(inventory, inventory.host(name), output) if isinstance(output, str) else ():
            hosts_by_port[port].append(name)
    if hosts_by_port:
        lines = (f"  {listed(hosts)}: {port}" for port, hosts in hosts_by_port.items())
        yield Question(
            "ports",
            "\n".join(["The firewall will close ports that are in use:", *lines]),
            "To keep one open, add it to `firewall_open_ports` (docs/network.md#firewall).",
        )


def closed_ports(inventory: Inventory, host: Host, output: str) -> list[str]:
    """Describes the operator's own services, and clients outside the inventory, in the output of `ss`."""
    sockets = [socket for socket in _sockets(output) if not socket.address.is_loopback]
    opened = list(_opened(inventory, host))
    listeners = {
        (socket.protocol, socket.port): socket.unit
        for socket in sockets
        if socket.state in ("LISTEN", "UNCONN")
        and not any(socket.protocol == protocol and socket.port in ports for protocol, ports in opened)
    }
    own_units = [
        *OWN_UNITS,
        *(unit for tier in TIERS.values() for unit in tier.units),
        *(f"{name}-*" for name in inventory.application_names),
    ]
    members = _member_addresses(inventory)
    closed = []
    for (protocol, port), unit in sorted(listeners.items()):
        description = f"{port}/{protocol} ({unit or 'kernel'})"
        clients = {
            str(socket.peer)
            for socket in sockets
            if (socket.protocol, socket.state, socket.port) == (protocol, "ESTAB", port)
        }
        if port == POSTGRES_PORT:
            clients -= {peer.partition("/")[0] for peer in host.variables.get("postgres_import_peers") or ()}
        if not any(fnmatch(unit, pattern) for pattern in own_units):
            closed.append(description)
        elif (outsiders := sorted(clients - members)) and not fnmatch(unit, "ssh.*"):
            closed.append(f"{description}, for {listed(outsiders)}")
    return closed


def _sockets(output: str) -> Iterator[Socket]:
    for protocol, state, address, port, peer, unit in _SOCKET.findall(output):
        yield Socket(protocol, state, _address(address), int(port), _address(peer), unit)


def _address(text: str) -> Address:
    """`ss` writes `*`, `[::ffff:192.0.2.1]` or `127.0.0.53%lo`."""
    bare = text.partition("%")[0].strip("[]").replace("*", "::")
    address = ipaddress.ip_address(bare)
    return getattr(address, "ipv4_mapped", None) or address


def _member_addresses(inventory: Inventory) -> set[str]:
    hosts = inventory.everyone.values()
    return {
        *(host.node_address for host in hosts),
        *(str(host.variables.get("node_address_ipv6")) for host in hosts),
        *(vip.address for vip in inventory.virtual_addresses),
    }


def _opened(inventory: Inventory, host: Host) -> Iterator[tuple[str, range]]:
    """The protocol and ports of each public port, and of each entry of the operator, whatever its sources."""
    entries = [
        *(host.variables.get("firewall_open_ports") or ()),
        *(host.variables.get("cloud") or {}).get("extra_ports", ()),
    ]
    if host in inventory.hosts("load_balancers"):
        pools = (pool for own in inventory.per_application for pool in own.application["pools"].values())
        entries += [*WEB_PORTS, *(pool["listen_port"] for pool in pools if pool.get("listen_port"))]
    for written in entries:
        with contextlib.suppress(ValidationError):  # a template, which only Ansible can evaluate
            entry = OpenPort.model_validate(written)
            first, _, last = entry.port.partition("-")
            if host in inventory.hosts(entry.group):
                yield entry.protocol, range(int(first), int(last or first) + 1)
