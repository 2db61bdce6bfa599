"""The interface between `bulkhead status` and a tier: what to read, how to parse it, check it and show it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any

lazy from rich.console import RenderableType

from bulkhead.config.inventory import Host, Inventory
from bulkhead.node.probing import Settings
from bulkhead.status.audit import Audit
lazy from bulkhead.status.pools import BalancerStatistics, Pool
lazy from bulkhead.status.report import View

Part = Callable[[Settings], object]  # a function of bulkhead/node, which the probe calls on the host
Fields = dict[str, Any]
Section = tuple[str, object, "RenderableType"]  # its title, whether the cluster has this part, and its body


@dataclass
class Request:
    """What the probe reads on one host."""

    inventory: Inventory
    host: Host
    parts: list[Part] = field(default_factory=list)
    services: list[str] = field(default_factory=list)  # that must run
    settings: Settings = field(default_factory=dict)
    secrets: dict[str, object] = field(default_factory=dict)

    def is_in(self, group: str) -> bool:
        return self.host in self.inventory.hosts(group)


@dataclass(frozen=True)
class Response:
    """The output of a host's probe."""

    host: str
    parts: Mapping[str, Any]
    errors: dict[str, str]
    suffix: str = ""  # of the application

    def parsed(self, part: str, parse: Callable[[Any], Any]) -> Any:
        """Returns None if the part is missing. One that cannot be parsed is added to `errors`."""
        if part not in self.parts:
            return None
        try:
            return parse(self.parts[part])
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            self.errors[part] = f"the response cannot be parsed ({type(error).__name__}: {error})"
            return None


@dataclass(frozen=True)
class TierStatus:
    group: str = ""
    probe: ModuleType | None = None  # has the parts that the tier's record names in `facts`
    login: Part | None = None  # runs on the hosts of the application
    request: Callable[[Request], None] = lambda _: None  # adds to it; called for every host
    parse: Callable[[Response], Fields] = lambda _: {}  # returns fields of HostFacts
    check: Callable[[Audit], Fields] = lambda _: {}  # reports findings, and returns fields of View
    sections: Callable[[View], list[Section]] = lambda _: []
    # By the name of a back end in HAProxy: checks that it routes to the right hosts.
    back_ends: Mapping[str, Callable[[Audit, BalancerStatistics], Pool]] = field(default_factory=dict)
