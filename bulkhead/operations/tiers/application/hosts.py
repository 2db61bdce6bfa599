"""A host of the application, and the release that it is to run."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from bulkhead.config.problem import listed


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
    has_beat: bool = False
    workers_drained: bool = False  # an operator has stopped its background work
    free_bytes: int | None = None
    archive_free_bytes: int | None = None  # where archives arrive, if that is another file system
    has_singles: bool = False  # commands that run once in the cluster
    settings: Mapping[str, str] = field(default_factory=dict)  # digests of the live ones
    description: Mapping[str, str] = field(default_factory=dict)  # digests of the converged fields
    changed_settings: tuple[str, ...] = ()  # names of those that this operation changes
    packages: frozenset[str] = frozenset()  # digests of those that its releases can share
    mark_serial: int = 0  # see node/release/marks.py
    marks_others: bool = False  # its mark names hosts that have missed a deploy
    missed: str | None = None  # the live release, until this host has caught up with it
    reserve_bytes: int = 0  # of free_bytes, which releases must leave

    @property
    def later(self) -> tuple[str, ...]:
        """The kinds of services that switch last, once every host has the release."""
        if self.workers_drained:
            return ()
        kinds = {"beat": self.has_beat, "singles": self.has_singles}
        return tuple(kind for kind, is_present in kinds.items() if is_present)

    @property
    def last(self) -> str:
        """These services, for messages."""
        return listed(_LATER[kind] for kind in self.later)

    def kept(self, release: str | None) -> Target | None:
        """Returns the release as a target if the host already has it."""
        return Target(release, self.sha256[release]) if release and release in self.sha256 else None


@dataclass(frozen=True)
class Target:
    """The release that all hosts get."""

    id: str
    sha256: str
    bytes: int = 0
    unpacked_bytes: int = 0
    description: str = ""  # its size and date, for the screen
    reverts_settings: bool = False  # the host already runs it, and only reverts its settings


_LATER = {"beat": "the scheduler", "singles": "the single processes"}
