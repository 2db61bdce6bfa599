"""The plans and hosts that operations and a cloud's package exchange."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

Say = Callable[[str], None]


@dataclass(frozen=True)
class Part:
    """A cloud resource that the environment needs. Kind and name are its identity, kept in its tags."""

    kind: str
    name: str
    settings: Mapping[str, Any] = field(default_factory=dict)  # compared with what exists
    more: Mapping[str, Any] = field(default_factory=dict)  # only for creating it
    shown: str = ""  # for the plan
    obstacle: str = ""  # why it cannot be created; one that exists is left alone


@dataclass(frozen=True)
class Change:
    """One step of a plan. `settings` names what a change corrects."""

    verb: str  # create, change or remove
    part: Part
    settings: tuple[str, ...] = ()


@dataclass(frozen=True)
class Plan:
    """What is missing or different, in the order in which it can be applied."""

    changes: tuple[Change, ...]
    notes: tuple[str, ...] = ()  # differences that the operation does not touch, with what to do
    obstacles: tuple[str, ...] = ()  # the same, but they block the changes


@dataclass(frozen=True)
class Instance:
    """A running host, as the inventory needs it."""

    name: str
    group: str
    public_address: str
    private_address: str
    memory_megabytes: int
    interface: str  # the cloud's id
    key_id: str  # where it publishes its host key
    raw_disk: str = ""  # the device of a data disk that the first boot leaves alone


@dataclass(frozen=True)
class Site:
    """Everything that the inventory needs besides the hosts."""

    zones: tuple[str, ...]
    endpoint: str  # DNS name of the cloud's load balancer
    elastic: Mapping[str, tuple[str, str]]  # public virtual IPs: address and allocation
    route_tables: tuple[str, ...]


@dataclass(frozen=True)
class Target:
    """A load balancer host on one port of the cloud's own load balancer."""

    host: str
    port: int
    state: str  # healthy, or the cloud's term, such as initial, unhealthy or draining
    reason: str = ""


@dataclass(frozen=True)
class HostKey:
    """A host's public SSH key, and its network interface's name in the system."""

    key: str
    interface: str
