"""Keeps retained WAL from filling the disk. postgres-watch runs it every few seconds.

PostgreSQL retains WAL until it is archived, and for absent standbys. When free space falls below the reserve,
the guard gives up both, down to `wal_keep_size`: PostgreSQL keeps that much in any case. It drops the oldest
segments, which every reachable repository already has. postgres-backup repairs the gap in the others.

It also enforces pgBackRest's `archive-push-queue-max`. Before 2.59, pgBackRest can miss that limit while a
segment keeps failing.
"""

from __future__ import annotations

import re
import shutil
import time
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg2

from bulkhead.node.postgres_backup import repository
from bulkhead.node.postgres_backup.timelines import SEGMENT_BYTES

MEGABYTE = 2**20
# Each release costs a checkpoint, so a smaller one waits.
BATCH_SEGMENTS = 4
READY = re.compile(r"[0-9A-F]{24}\.ready")  # history files are small, and a restore needs them
# The standby then fetches WAL from the archive or is re-cloned, as it is beyond max_slot_wal_keep_size.
ADVANCE_SLOTS = """
    SELECT slot_name, pg_replication_slot_advance(slot_name, position - %(keep)s)
    FROM pg_replication_slots,
         (SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
                      ELSE pg_current_wal_flush_lsn() END) AS wal (position)
    WHERE slot_type = 'physical' AND NOT active AND position - restart_lsn >= %(keep)s + %(batch)s"""


def queued(wal: Path) -> list[Path]:
    """The status files of the segments that wait to be archived, oldest first."""
    return sorted(file for file in (wal / "archive_status").iterdir() if READY.fullmatch(file.name))


def queue_limit_bytes() -> int | None:
    """None if backups are off."""
    settings = repository.SETTINGS.read_text() if repository.SETTINGS.exists() else ""
    limit = re.search(r"^archive-push-queue-max=(\d+)MB$", settings, re.MULTILINE)
    return int(limit[1]) * MEGABYTE if limit else None


@dataclass
class WalGuard:
    reserve_bytes: int
    keep_bytes: int  # wal_keep_size
    dropped_bytes: int = 0  # since the queue was last empty
    dropped_at: float | None = None
    _needs_checkpoint: bool = False

    def check(self, wal: Path) -> None:
        """Releases WAL if necessary. Dropping needs no session, so it also works while PostgreSQL is down."""
        queue, limit = queued(wal), queue_limit_bytes()
        free = shutil.disk_usage(wal).free
        is_low = free < self.reserve_bytes
        excess = len(queue) - self.keep_bytes // SEGMENT_BYTES
        is_over_limit = limit is not None and len(queue) * SEGMENT_BYTES >= limit
        if len(queue) <= 1:
            self.dropped_bytes, self.dropped_at = 0, None
        elif excess >= BATCH_SEGMENTS and (is_low or is_over_limit):
            reason = f"only {free // MEGABYTE} MB are free" if is_low else "the queue has reached its limit"
            self._drop(queue[:excess], reason)
        if is_low or self._needs_checkpoint:
            self._reclaim(advance_slots=is_low)

    def report(self, wal: Path) -> dict[str, Any]:
        """The fields of WalQueue (cluster/backups.py)."""
        return {
            "queued_bytes": len(queued(wal)) * SEGMENT_BYTES,
            "dropped_bytes": self.dropped_bytes,
            "dropped_at": self.dropped_at,
        }

    def _drop(self, files: list[Path], reason: str) -> None:
        for file in files:
            with suppress(FileNotFoundError):  # it has just been archived
                file.rename(file.with_suffix(".done"))
                self.dropped_bytes += SEGMENT_BYTES
                self.dropped_at, self._needs_checkpoint = time.time(), True
        print(f"Dropped unarchived WAL from {files[0].stem} to {files[-1].stem}: {reason}", flush=True)

    def _reclaim(self, *, advance_slots: bool) -> None:
        """Only a checkpoint deletes WAL."""
        session = psycopg2.connect(
            host="/run/postgresql",
            dbname="postgres",
            user="postgres",
            connect_timeout=5,
            options="-c statement_timeout=5s",
        )
        session.autocommit = True
        with closing(session), session.cursor() as cursor:
            if advance_slots:
                cursor.execute(
                    ADVANCE_SLOTS, {"keep": self.keep_bytes, "batch": BATCH_SEGMENTS * SEGMENT_BYTES}
                )
                for slot, _ in cursor.fetchall():
                    print(f"Released the WAL kept for {slot}: the disk is nearly full", flush=True)
                    self._needs_checkpoint = True
            if self._needs_checkpoint:
                with suppress(psycopg2.errors.QueryCanceled):  # the checkpoint continues
                    cursor.execute("CHECKPOINT")
                self._needs_checkpoint = False
