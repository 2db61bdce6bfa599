"""Chooses the addresses at which new hosts reach each other, and at which users reach them."""

import contextlib
import socket
from collections import defaultdict
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from typing import Any

from bulkhead.cluster.connections import Connections, require_all
from bulkhead.cluster.ssh_settings import Route, route_to
from bulkhead.config.description.defaults import completed
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.config.tiers import JOURNAL_PORT, POOLS, TIERS
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.projects.layout import groups_for
from bulkhead.projects.new.survey import PROBE, PROBE_SECONDS, Facts


@dataclass(frozen=True)
class Addresses:
    by_host: Mapping[str, str]
    network: IPv4Network | None  # None: the hosts share no private network


@dataclass(frozen=True)
class Link:
    """The TCP ports of one address, as probed from another."""

    source: str
    target: str
    purposes: Mapping[int, str]
    blocked: Set[int]

    @property
    def is_down(self) -> bool:
        return self.blocked == set(self.purposes)

    def describe_blocked(self) -> str:
        if self.is_down:
            return "no port is reachable"
        by_purpose: defaultdict[str, list[int]] = defaultdict(list)
        for port in sorted(self.blocked):
            by_purpose[self.purposes[port]].append(port)
        lines = (f"{_port_list(ports)} ({purpose})" for purpose, ports in by_purpose.items())
        return "\n    ".join(["these TCP ports are blocked", *lines])


def _port_list(ports: Sequence[int]) -> str:
    is_range = len(ports) > 2 and ports[-1] - ports[0] == len(ports) - 1
    return f"{ports[0]}-{ports[-1]}" if is_range else ", ".join(map(str, ports))


def parse(option: str) -> IPv4Network:
    try:
        return IPv4Network(option, strict=False)
    except ValueError:
        raise SettingsError(
            f"--network must be an IPv4 network, not {option!r}.", hint="Example: --network 10.0.0.0/16"
        ) from None


def candidates(hosts: Mapping[str, Facts], required: IPv4Network | None = None) -> list[Addresses]:
    """The best first: private networks with their own interface, other private ones, the main addresses."""
    if required:
        if addresses := _within(required, hosts):
            return [addresses]
        actual = "; ".join(f"{name} has {', '.join(facts.interfaces)}" for name, facts in hosts.items())
        raise RefusedError(
            f"Not every host has its own address in {required}: {actual}.", hint="Correct --network."
        )
    shared = set.intersection(*({*map(IPv4Network, facts.networks)} for facts in hosts.values()))
    private = sorted(network for network in shared if not (network.is_global or network.is_link_local))
    choices = [addresses for network in private if (addresses := _within(network, hosts))]
    # Some providers put a private address beside the public one, which other hosts cannot reach.
    choices.sort(key=lambda choice: _default_interfaces(choice, hosts))
    main = {name: facts.main_address for name, facts in hosts.items()}
    is_new = len({*main.values()}) == len(main) and all(main != choice.by_host for choice in choices)
    return [*choices, Addresses(main, None)] if is_new else choices


def _within(network: IPv4Network, hosts: Mapping[str, Facts]) -> Addresses | None:
    by_host = {
        name: address
        for name, facts in hosts.items()
        for address in reversed(list(facts.interfaces))  # so that the first one wins
        if IPv4Address(address) in network
    }
    return Addresses(by_host, network) if len({*by_host.values()}) == len(hosts) else None


def _default_interfaces(choice: Addresses, hosts: Mapping[str, Facts]) -> int:
    return sum(
        host.interfaces[choice.by_host[name]] == host.default_interface for name, host in hosts.items()
    )


def internal_ports(
    application: Mapping[str, Any], *, has_monitors: bool = False, more_groups: Sequence[str] = ()
) -> dict[int, str]:
    """The TCP ports on which the application's tiers accept each other, and their purposes."""
    groups = [*groups_for(application), *more_groups, "builders"]
    if has_monitors:
        groups.append("monitors")
    pools = [pool["port"] for pool in completed(application)["pools"].values()]
    purposes = {JOURNAL_PORT.first: JOURNAL_PORT.purpose}
    for group in groups:
        for port in TIERS[group].all_ports if has_monitors else TIERS[group].ports:
            # The application reaches the load balancers' ports on its own host.
            is_local = group == "load_balancers" and {group, "monitors"}.isdisjoint(port.sources)
            if port.protocol == "tcp" and not is_local:
                numbers = (
                    pools if port.variable == POOLS else range(port.first, (port.last or port.first) + 1)
                )
                purposes |= dict.fromkeys(numbers, port.purpose)
    return purposes


def first_connected(
    choices: Sequence[Addresses],
    hosts: Sequence[Host],
    connections: Connections,
    ports: Mapping[int, str] | None = None,
) -> Addresses:
    """The first choice in which every host reaches all others, on their SSH port and on `ports`."""
    failures: list[str] = []
    for choice in choices:
        links = _links(choice, hosts, connections, ports or {})
        if not any(link.blocked for link in links):
            return choice
        failures += _failures(links)
        if not any(link.is_down for link in links):
            # The next choice would silently move the cluster's traffic to a public network.
            break
    raise RefusedError(
        "\n- ".join(["The hosts cannot reach each other. Nothing was created.", *failures]),
        hint="Attach them to one private network, and allow all traffic between them in the provider's "
        "firewall or security group. Check the hosts' own firewalls too.",
    )


def _links(
    choice: Addresses, hosts: Sequence[Host], connections: Connections, ports: Mapping[int, str]
) -> list[Link]:
    def probe(host: Host) -> list[Link]:
        peers = {
            choice.by_host[peer.name]: {**ports, route_to(peer).port: "SSH"}
            for peer in hosts
            if peer is not host
        }
        targets = [f"{address}:{port}" for address, purposes in peers.items() for port in purposes]
        failed = PROBE.json(connections, host, *targets, seconds=PROBE_SECONDS) if targets else []
        source = choice.by_host[host.name]
        return [
            Link(source, address, purposes, {port for port in purposes if f"{address}:{port}" in failed})
            for address, purposes in peers.items()
        ]

    results = require_all(connections.map_hosts(hosts, probe), activity="The network test")
    return [link for links in results.values() for link in links]


def _failures(links: Sequence[Link]) -> list[str]:
    """A line for each set of blocked ports, which is usually the same between all hosts."""
    by_ports: defaultdict[str, list[Link]] = defaultdict(list)
    for link in links:
        if link.blocked:
            by_ports[link.describe_blocked()].append(link)
    lines = []
    for ports, affected in by_ports.items():
        if len(affected) == len(links):
            lines.append(f"between {listed(dict.fromkeys(link.source for link in links))}: {ports}")
        else:
            lines.append(f"{', '.join(f'from {link.source} to {link.target}' for link in affected)}: {ports}")
    return lines


def public_address(route: Route, facts: Facts) -> str:
    """The address for DNS. Behind a provider's NAT, only the SSH address reveals it."""
    addresses = []
    with contextlib.suppress(OSError):  # IPv6, or a name that only the jump host knows
        addresses.append(socket.gethostbyname(route.address))
    addresses += [facts.main_address, *facts.interfaces]
    usable = [address for address in addresses if not IPv4Address(address).is_loopback]
    return max(usable, key=lambda address: IPv4Address(address).is_global)
