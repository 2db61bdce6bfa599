"""The input of preflight: every host's variables, the groups, and the roles of each host."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any

from bulkhead.config.capacity.sizes import HostCapacity, nodes_of
from bulkhead.config.command_line import CommandLine
from bulkhead.config.description.application import Application, parse
from bulkhead.config.description.defaults import beside
from bulkhead.config.environment import Volume
from bulkhead.config.problem import Origin, Problem, origin_unknown, place
from bulkhead.config.schema import plain, problems_with
from bulkhead.config.tiers import TIERS
from bulkhead.preflight.plays import Play, hosts_of

Options = Mapping[str, Mapping[str, Any]]  # a role's options, from its argument_specs


@dataclass(frozen=True)
class Cluster:
    hosts: Mapping[str, Mapping[str, Any]] = field(repr=False)  # contains secrets: never show it
    groups: Mapping[str, Sequence[str]]
    plays: Sequence[Play] = ()
    specs: Mapping[str, Options] = field(default_factory=dict)
    origin: Origin = origin_unknown
    # Host and name of variables that Ansible could not evaluate. They are reported once, elsewhere.
    broken: Set[tuple[str, str]] = frozenset()

    # The same hosts with the variables of each additional application, and in those, the first one's.
    additional: dict[str, Cluster] = field(default_factory=dict, repr=False, compare=False)
    whole: Cluster | None = field(default=None, repr=False, compare=False)

    @property
    def applications(self) -> list[Application]:
        """Those whose descriptions are valid."""
        return [own.application for own in (self, *self.additional.values()) if own.application]

    @cached_property
    def parsed(self) -> tuple[Application | None, list[Problem]]:
        described = self.variable("application")
        return parse(described, self.origin, self.nodes) if described is not None else (None, [])

    def nodes(self) -> frozenset[HostCapacity]:
        """The kinds of hosts that run the application."""
        memory = {
            host: plain(variables.get("node_memory_megabytes")) for host, variables in self.hosts.items()
        }
        nodes = partial(nodes_of, memory, self.group("app_servers"), self.group("workers"), self.group)
        whole = self.whole or self
        descriptions = [plain(own.variable("application")) for own in (whole, *whole.additional.values())]
        return beside(nodes, self.variable("application"), descriptions)

    @property
    def application(self) -> Application | None:
        return self.parsed[0]

    @property
    def command_line(self) -> CommandLine:
        has_several = self.whole or self.additional
        return CommandLine(self.application.name if self.application and has_several else "")

    @cached_property
    def volumes(self) -> Mapping[int, Volume]:
        """Valid volumes, by their index in the list."""
        described = self.variable("volumes")
        return {
            number: Volume.model_validate(plain(volume))
            for number, volume in enumerate(described if isinstance(described, list) else [])
            if not problems_with(Volume, volume, "")
        }

    def variable(self, name: str, default: Any = None) -> Any:
        """A variable that is the same on every host."""
        return next((variables[name] for variables in self.hosts.values() if name in variables), default)

    def is_broken(self, name: str) -> bool:
        return any(name == variable for _, variable in self.broken)

    def group_name(self, tier: str) -> str:
        return str(self.variable(f"{tier}_group", tier))

    def group(self, tier: str) -> Sequence[str]:
        """Hosts of a tier, by its default group name: `load_balancers`."""
        return self.groups.get(self.group_name(tier), ())

    def tiers_of(self, host: str) -> list[str]:
        """A host's tiers, by their default group names."""
        return [group for group in TIERS if host in self.group(group)]

    def hosts_with(self, role: str) -> list[str]:
        """Hosts with this role in any play."""
        hosts = [host for play in self.plays if role in play.roles for host in self.hosts_in(play)]
        return list(dict.fromkeys(hosts))

    def hosts_in(self, play: Play) -> list[str]:
        return hosts_of(play.pattern, self.groups, self.hosts, self.variable)

    def setting(self, host: str, role: str, name: str) -> Any:
        """A role's variable on the host, or the role's default."""
        default = self.specs.get(role, {}).get(name, {}).get("default")
        return self.hosts[host].get(name, default)

    def where(self, path: str, value: Any) -> str:
        return place(path, self.origin(value))

    def at(self, *path: str | int) -> str:
        """Path and source of a field of the application."""
        return self.within("application", *path)

    def within(self, variable: str, *path: str | int) -> str:
        """Path of a part of a variable, and the source of it or, for a default, of its parent."""
        value = self.variable(variable)
        source = self.origin(value)
        for part in path:
            try:
                value = value[part]
            except KeyError, IndexError, TypeError:
                break
            source = self.origin(value) or source
        return place(".".join([variable, *map(str, path)]), source)
