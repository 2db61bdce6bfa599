"""Finds the backup and the timeline for a point in time.

After a restore, the cluster's history branches: the time after the restored point exists twice. A target time
refers to the data that the cluster was serving then. Hosts work that out from the repository
(node/database_restore/sources.py). For hosts with an older program, `source_of` uses the restores in the
ledger.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

LATEST = "latest"


@dataclass(frozen=True)
class Backup:
    label: str
    kind: str  # full, diff or incr
    began: float
    ended: float
    bytes: int  # of the database


@dataclass(frozen=True)
class Restored:
    """An earlier restore: the cluster stopped, went back to `target`, and continued on a new timeline."""

    target: float
    stopped: float
    resumed: float
    timeline: int  # that ended


@dataclass(frozen=True)
class Source:
    backup: Backup
    timeline: str
    repository: int = 0  # its number; 0: any
    repository_name: str = ""
    end: float | None = None  # of the archive. None: the primary still writes to it
    has_gap: bool = False  # later WAL exists, but cannot be reached
    unreadable: Mapping[str, str] = field(default_factory=dict)  # other repositories, and why


def source_of(at: float, backups: Sequence[Backup], restores: Sequence[Restored]) -> Source | None:
    """`restores`: oldest first. None if there was no backup yet."""
    branch = _branch(at, restores)
    backup = _backup(at, branch, backups, restores)
    if backup is None:
        return None
    return Source(backup, str(restores[branch].timeline) if branch < len(restores) else LATEST)


def _branch(at: float, restores: Sequence[Restored]) -> int:
    """How many restores there were before this time."""
    return next((number for number, restore in enumerate(restores) if at < restore.stopped), len(restores))


def _backup(at: float, branch: int, backups: Sequence[Backup], restores: Sequence[Restored]) -> Backup | None:
    """The last backup in the history of this time."""
    since = restores[branch - 1].resumed if branch else 0.0
    candidates = [backup for backup in backups if backup.began >= since and backup.ended <= at]
    if candidates or not branch:
        return max(candidates, key=lambda backup: backup.ended, default=None)
    target = restores[branch - 1].target
    return _backup(target, min(_branch(target, restores), branch - 1), backups, restores)
