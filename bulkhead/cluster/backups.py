"""The backups of PostgreSQL, as the database hosts report them.

Each host has three files. The backup service (role pgbackrest) writes the first one on the primary:

    /run/postgres-backup/state.json      see Round in node/postgres_backup/commands.py

A restore drill writes the second one, on the host where it ran. The last success is kept when a later drill
fails:

    /var/lib/postgresql/restore/drill.json
    {"proven": RESULT or null, "failed": RESULT or null, "repositories": {NAME: end of its last good drill}}
    RESULT: {"at": end, "seconds": duration, "bytes": size, "target": restored time, "error": text}

postgres-watch writes the third one every few seconds:

    /run/postgres-watch/wal.json         see WalQueue

Times are Unix timestamps, and `target` is text.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from bulkhead.node.postgres_backup.plan import Backup
from bulkhead.node.postgres_backup.timelines import SEGMENT_BYTES


@dataclass(frozen=True)
class Repository:
    name: str  # host or bucket
    backups: tuple[Backup, ...]  # oldest first
    archived: float | None  # WAL is archived up to this time
    lost_since: int | None  # WAL is missing, and no later backup exists yet
    running: str  # kind of the backup in progress
    error: str
    foreign: bool = False  # it has the backups of another database, and refuses this one


@dataclass(frozen=True)
class Drill:
    at: float
    seconds: float
    target: str
    error: str


@dataclass(frozen=True)
class WalQueue:
    queued_bytes: int = 0  # not archived yet
    dropped_bytes: int = 0  # since the queue was last empty
    dropped_at: float | None = None


@dataclass(frozen=True)
class HostBackups:
    at: float | None  # of the last poll. None: not polled yet
    is_primary: bool
    waiting: int  # WAL files that the primary has not archived yet
    repositories: tuple[Repository, ...]
    verified: Drill | None
    failed: Drill | None
    verified_in: Mapping[str, float] | None = (
        None  # by repository. None: the stored result does not name them
    )
    wal: WalQueue = field(default_factory=WalQueue)


def parse(data: Mapping[str, Any]) -> HostBackups:
    state, drill = data["state"] or {}, data["drill"] or {}
    return HostBackups(
        at=state.get("at"),
        is_primary=bool(state.get("leads")),
        waiting=int(state.get("waiting", 0)),
        repositories=tuple(_repository(*entry) for entry in state.get("repositories", {}).items()),
        verified=_drill(drill.get("proven")),
        failed=_drill(drill.get("failed")),
        verified_in=drill.get("repositories"),
        wal=WalQueue(**data.get("wal") or {"queued_bytes": state.get("waiting", 0) * SEGMENT_BYTES}),
    )


def _repository(name: str, report: Mapping[str, Any]) -> Repository:
    running = report["running"]
    return Repository(
        name=name,
        backups=tuple(
            Backup(**{key: backup[key] for key in Backup.__dataclass_fields__ if key in backup})
            for backup in report["backups"]
        ),
        archived=report["archived"],
        lost_since=report["lost_since"],
        running=running["kind"] if running else "",
        error=report["error"],
        foreign=bool(report.get("foreign")),
    )


def _drill(report: Mapping[str, Any] | None) -> Drill | None:
    return Drill(**{key: report[key] for key in Drill.__dataclass_fields__}) if report else None
