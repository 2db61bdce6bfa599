"""Decides which backup is due."""

from __future__ import annotations

import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Literal

from bulkhead.node.postgres_backup.timelines import History, position_of, timeline_of

DAY_SECONDS = 86400

Kind = Literal["full", "incr"]


@dataclass(frozen=True)
class Backup:
    label: str
    kind: str  # full, diff or incr
    began: int
    ended: int
    first_wal: str
    last_wal: str
    repository_bytes: int  # what it added there
    lost_since: int | None = None  # see archive.py: no time from then until `ended` can be restored
    last_position: int = 0  # in the WAL
    database_bytes: int = 0
    starts_over: bool = False  # the first one after the repository lost its backups

    def is_in(self, history: History) -> bool:
        """False if a restore has gone back to before it."""
        return history.contains(timeline_of(self.last_wal), self.last_position)


def backup_of(data: dict[str, Any]) -> Backup:
    """Parses one backup of `pgbackrest info --output=json`."""
    lost = data.get("annotation", {}).get("lost-since")
    return Backup(
        label=data["label"],
        kind=data["type"],
        began=data["timestamp"]["start"],
        ended=data["timestamp"]["stop"],
        first_wal=data["archive"]["start"],
        last_wal=data["archive"]["stop"],
        repository_bytes=data["info"]["repository"]["delta"],
        lost_since=int(lost) if lost else None,
        last_position=position_of(data["lsn"]["stop"]),
        database_bytes=data["info"]["size"],
        starts_over="starts-over" in data.get("annotation", {}),
    )


def last_due(now: float, hour: int, stanza: str) -> float:
    """When the daily backup was last due. Its minute depends on the name, so that clusters with one
    repository do not start together."""
    minute = zlib.crc32(stanza.encode()) % 60
    at = datetime.fromtimestamp(now).replace(hour=hour, minute=minute, second=0, microsecond=0)
    return (at if at.timestamp() <= now else at - timedelta(days=1)).timestamp()


def wanted(backups: Sequence[Backup], due: float, full_days: int) -> Kind | None:
    """The backup to take now, if any."""
    full = max((backup.began for backup in backups if backup.kind == "full"), default=None)
    if full is None:
        return "full"
    if max(backup.began for backup in backups) >= due:
        return None
    # Half a day early, because a backup starts a few minutes after it is due.
    return "full" if due - full > (full_days - 0.5) * DAY_SECONDS else "incr"


def expired(backups: Sequence[Backup], now: float, kept_days: int) -> list[Backup]:
    """The full backups that no time of the last `kept_days` needs. This is pgBackRest's rule."""
    fulls = [backup for backup in backups if backup.kind == "full"]
    return [backup for backup in fulls if backup.ended < now - kept_days * DAY_SECONDS][:-1]
