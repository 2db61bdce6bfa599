"""The rules of a host's firewall, from the tier records and the operator's settings. Pure functions."""

import ipaddress
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.problem import Origin, Problem, origin_unknown, place, shown
from bulkhead.config.schema import Model, plain, problems_with
from bulkhead.config.tiers import JOURNAL_PORT, NODE_METRICS, POOLS, POSTGRES_ROLES, TIERS, Port

Groups = Mapping[str, Sequence[str]]

EVERYONE = ("0.0.0.0/0", "::/0")
WEB_PORTS = (80, 443)
POSTGRES_PORT = 5432
GROUP_NAME = re.compile(r"[A-Za-z_][\w-]*", re.ASCII)


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    if "%" in text:  # ipaddress accepts any text as the zone of an IPv6 address
        raise ValueError(f"{text!r} is not an IP address without a zone")
    return ipaddress.ip_network(text)


def _source(text: str) -> str:
    try:
        return text if GROUP_NAME.fullmatch(text) else str(_network(text))
    except ValueError:
        raise PydanticCustomError(
            "form", "must be a group, an IP address, or a network without host bits such as 192.0.2.0/24"
        ) from None


def _port_range(value: Any) -> str:
    numbers = re.fullmatch(r"([1-9][0-9]{0,4})(?:-([1-9][0-9]{0,4}))?", str(value))
    if not numbers or not int(numbers[1]) <= int(numbers[2] or numbers[1]) <= 65535:
        raise PydanticCustomError("form", "must be a port from 1 to 65535, or a range such as 9200-9300")
    return numbers[1] if numbers[1] == numbers[2] else str(value)


Sources = Annotated[
    tuple[Annotated[str, AfterValidator(_source), Field(description="Who may connect.")], ...],
    Field(min_length=1, description="Groups, addresses and networks.", examples=["[192.0.2.0/24]"]),
]


class OpenPort(Model):
    """A port that the operator opens."""

    port: Annotated[str, BeforeValidator(_port_range)] = Field(
        description="The port or range to open.", examples=["8080"]
    )
    protocol: Literal["tcp", "udp"] = "tcp"
    sources: Sources = EVERYONE
    group: str = Field("all", description="The group whose hosts open it.")

    @model_validator(mode="before")
    @classmethod
    def _expand_bare_port(cls, value: Any) -> Any:
        return value if isinstance(value, Mapping) else {"port": value}


class Settings(Model):
    firewall_open_ports: tuple[OpenPort, ...] = Field((), description="A list such as [8080].")
    firewall_ssh_sources: Sources = EVERYONE


def settings_problems(
    raw: Mapping[str, Any], groups: Groups, origin: Origin = origin_unknown
) -> list[Problem]:
    """What is wrong with `raw`, the values of the fields of Settings."""
    if problems := problems_with(Settings, raw, "", origin):
        return problems
    names = [("firewall_ssh_sources", name) for name in raw.get("firewall_ssh_sources", ())]
    names = [(path, name) for path, name in names if GROUP_NAME.fullmatch(name)]
    for index, entry in enumerate(raw.get("firewall_open_ports", ())):
        if isinstance(entry, Mapping):
            used = [*filter(GROUP_NAME.fullmatch, entry.get("sources", ())), entry.get("group", "all")]
            names += [(f"firewall_open_ports.{index}", name) for name in used]
    hint = f"Use one of {', '.join(sorted(groups))}. A source can also be an address, but not a DNS name."
    return [
        Problem(place(path, origin(name)), f"there is no group {shown(plain(name))}", str(name), hint)
        for path, name in names
        if name not in groups
    ]


@dataclass(frozen=True)
class Rule:
    """Accepts new connections."""

    purpose: str
    protocol: str
    ports: tuple[str, ...]  # numbers and ranges
    sources: tuple[str, ...] = EVERYONE  # addresses and networks
    destinations: tuple[str, ...] = EVERYONE

    def statements(self) -> Iterator[str]:
        """The rule in the syntax of nftables: a line for each IP version that it applies to."""
        if not self.ports:
            return
        match = "meta l4proto 112" if self.protocol == "vrrp" else f"{self.protocol} dport {_set(self.ports)}"
        action = f'{match} accept comment "{self.purpose}"'
        for version, family in ((4, "ip"), (6, "ip6")):
            sources, destinations = (_outermost(side, version) for side in (self.sources, self.destinations))
            if sources and destinations:
                sides = (("saddr", sources), ("daddr", destinations))
                limits = [
                    f"{family} {side} {_set(items)}" for side, items in sides if items[0] not in EVERYONE
                ]
                yield " ".join([*(limits or [f"meta nfproto ipv{version}"]), action])


def _set(items: Sequence[str]) -> str:
    return items[0] if len(items) == 1 else f"{{ {', '.join(items)} }}"


def _outermost(texts: Iterable[str], version: int) -> list[str]:
    """The networks of one IP version in order, without those that another one contains."""
    networks = [network for network in map(_network, texts) if network.version == version]
    kept: list[ipaddress.IPv4Network | ipaddress.IPv6Network] = []
    for network in sorted(networks, key=lambda network: (int(network[0]), network.prefixlen)):
        if not kept or network[0] not in kept[-1]:
            kept.append(network)
    return [str(network[0] if network.num_addresses == 1 else network) for network in kept]


@dataclass(frozen=True)
class Layout:
    """The hosts of an environment."""

    groups: Groups  # the inventory's, and the tiers under their default names
    addresses: Mapping[str, Sequence[str]]  # by host: those that it connects from

    def resolve(self, sources: Iterable[str]) -> tuple[str, ...]:
        """The sources, with every group replaced by the addresses of its hosts."""
        resolved: list[str] = []
        for source in sources:
            if GROUP_NAME.fullmatch(source):
                resolved += (
                    address for host in self.groups.get(source, ()) for address in self.addresses[host]
                )
            else:
                resolved.append(source)
        return tuple(resolved)


# The variables of a host that rules() reads, besides the fields of Settings.
VARIABLES = (
    "application_slots",
    "cloud",
    "haproxy_public_addresses",
    "postgres_import_peers",
    *{port.variable for tier in TIERS.values() for port in tier.all_ports} - {"", POOLS},
)


def rules(
    host: str,
    layout: Layout,
    variables: Mapping[str, Any],
    *,
    ssh_ports: Iterable[int],
    pool_ports: Iterable[int],
    listen_ports: Iterable[int],
) -> list[Rule]:
    """Everything that the host accepts. `listen_ports` are the public ports of TCP pools."""
    settings = Settings.model_validate(
        {key: variables[key] for key in Settings.model_fields if key in variables}
    )
    tiers = [tier for group, tier in TIERS.items() if host in layout.groups.get(group, ())]
    # Hosts can be each other's jump hosts, and `host.replace` checks from one whether an old one still runs.
    accepted = [
        Rule("SSH", "tcp", _texts(ssh_ports), layout.resolve((*settings.firewall_ssh_sources, "all")))
    ]
    if TIERS["load_balancers"] in tiers:
        # Only where HAProxy listens: on the host's own address, another service can have the same port.
        served = [ipaddress.ip_address(text) for text in variables.get("haproxy_public_addresses", ())]
        destinations = tuple(f"{address}/0" if address.is_unspecified else str(address) for address in served)
        accepted.append(Rule("public", "tcp", _texts((*WEB_PORTS, *listen_ports)), EVERYONE, destinations))
    overrides = {**variables, POOLS: list(pool_ports)}
    everywhere = (NODE_METRICS.scraped_port, JOURNAL_PORT)
    for port in dict.fromkeys((*(port for tier in tiers for port in tier.all_ports), *everywhere)):
        slots = variables.get("application_slots", ()) if port.per_application else ()
        numbers = (*_numbers(port, overrides), *_texts(port.first + slot for slot in slots))
        accepted.append(Rule(port.purpose, port.protocol, numbers, layout.resolve(port.sources)))
    if TIERS["databases"] in tiers:
        peers = tuple(variables.get("postgres_import_peers", ()))
        accepted.append(Rule("postgres_import_peers", "tcp", _texts([POSTGRES_PORT]), peers))
    in_cloud = map(OpenPort.model_validate, variables.get("cloud", {}).get("extra_ports", ()))
    for purpose, entries in (
        ("firewall_open_ports", settings.firewall_open_ports),
        ("extra_ports", in_cloud),
    ):
        accepted += [
            Rule(purpose, entry.protocol, (entry.port,), layout.resolve(entry.sources))
            for entry in entries
            if host in layout.groups.get(entry.group, ())
        ]
    return [rule for rule in accepted if rule.sources]


def _numbers(port: Port, variables: Mapping[str, Any]) -> tuple[str, ...]:
    value = variables.get(port.variable)
    if value is None:
        return (f"{port.first}-{port.last}" if port.last else str(port.first),)
    if port.variable == POSTGRES_ROLES:  # PgBouncer's ports keep their distance from PostgreSQL's
        return _texts(int(role["port"]) + port.first - POSTGRES_PORT for role in value)
    return _texts(value if isinstance(value, list) else [value])


def _texts(ports: Iterable[int]) -> tuple[str, ...]:
    return tuple(map(str, sorted(set(map(int, ports)))))
