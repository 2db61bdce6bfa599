"""The backup and timeline for a point in time, as node/database_restore/sources.py chooses them."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Backup:
    label: str
    kind: str  # full, diff or incr
    began: float
    ended: float
    bytes: int  # of the database


@dataclass(frozen=True)
class Source:
    backup: Backup
    timeline: str
    repository: int = 0  # its number; 0: any
    repository_name: str = ""
    end: float | None = None  # of the archive. None: the primary still writes to it
    has_gap: bool = False  # later WAL exists, but cannot be reached
    unreadable: Mapping[str, str] = field(default_factory=dict)  # other repositories, and why
