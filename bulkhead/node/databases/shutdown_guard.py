"""Ends a shutdown of PostgreSQL that waits only for a stuck archiver. postgres-watch runs it.

A stopping primary archives all its WAL before it exits, and tries a dead repository for six minutes. Patroni
neither restarts it nor lets a standby take over meanwhile. The segments stay in pg_wal, as after a crash.
"""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

_STUCK_SECONDS = 8  # without an archived file: two of the watch's rounds
_STATUS_LINE = 7  # of postmaster.pid


class ShutdownGuard:
    def __init__(self) -> None:
        self._waiting: set[Path] = set()
        self._progress_at = 0.0

    def check(self, data: Path, is_checkpointed: Callable[[], bool]) -> None:
        postmaster = _stopping_postmaster(data)
        waiting = (
            set(data.glob("pg_wal/archive_status/*.ready")) if postmaster and is_checkpointed() else set()
        )
        if waiting != self._waiting:
            self._waiting, self._progress_at = waiting, time.monotonic()
        elif waiting and time.monotonic() - self._progress_at >= _STUCK_SECONDS:
            print(
                f"Stopping PostgreSQL with {len(waiting)} unarchived files: the archiver is stuck", flush=True
            )
            os.kill(postmaster, signal.SIGQUIT)


def _stopping_postmaster(data: Path) -> int:
    """Its process ID, or 0. After a power loss, the file can name an unrelated process."""
    try:
        lines = (data / "postmaster.pid").read_text().splitlines()
        is_stopping = lines[_STATUS_LINE].strip() == "stopping" and data.samefile(f"/proc/{lines[0]}/cwd")
    except (OSError, IndexError):
        return 0
    return int(lines[0]) if is_stopping else 0
