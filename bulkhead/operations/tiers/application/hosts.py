"""A host of the application, and the release that it is to run."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace


@dataclass(frozen=True)
class AppNode:
    """An application server or worker host: its releases, and the services that it runs."""

    host: str
    current: str | None
    previous: str | None = None
    sha256: Mapping[str, str] = field(default_factory=dict)  # of each release's archive
    consistent: bool = True  # all services run only the current release, and start it at boot
    has_pools: bool = True
    has_queues: bool = False
    workers_drained: bool = False  # an operator has stopped its background work
    free_bytes: int | None = None
    has_singles: bool = False  # commands that run once in the cluster
    settings: Mapping[str, str] = field(default_factory=dict)  # digests of the live ones
    description: Mapping[str, str] = field(default_factory=dict)  # digests of the converged fields
    changed_settings: tuple[str, ...] = ()  # names of those that this operation changes
    mark_serial: int = 0  # see node/release/marks.py
    marks_others: bool = False  # its mark names hosts that have missed a deploy
    missed: str | None = None  # the live release, until this host has caught up with it
    unfinished: str | None = None  # the release of a switch that it has not finished
    settles_on: str | None = None  # the release that it runs if nobody does
    is_paused: bool = False  # in that switch, for a migration
    reserve_bytes: int = 0  # of free_bytes, which releases must leave
    runs: tuple[str, ...] = ()  # IDs of the detached commands that are running

    @property
    def starts_late(self) -> bool:
        """Whether a service can start only when the old release has stopped."""
        return self.has_singles or bool(self.changed_settings)

    def settled(self) -> AppNode:
        """The host as it will be when it has ended its unfinished switch, which every deploy does first."""
        settles = self.settles_on in self.sha256 and not (self.missed or self.is_paused)
        return replace(self, current=self.settles_on) if settles else self


@dataclass(frozen=True)
class Target:
    """The release that all hosts get."""

    id: str
    sha256: str
    needed_bytes: Mapping[str, int] = field(default_factory=dict, compare=False)  # of disk, by host
    description: str = ""  # its size and date, for the screen
