"""Where a migration waits for its pause: a directory that root and the application's Python share.

The directory is root's. The application can write only the files `progress` and `timings`.
"""

from __future__ import annotations

import contextlib
import fcntl
from pathlib import Path

VARIABLE = "BULKHEAD_MIGRATION"  # the directory, for the migrate command
STARTED, WAITING = "started", "waiting"  # in `progress`
OPEN, ABORT = "open", "abort"  # in `decision`
SUCCEEDED = "succeeded"  # in `result`, which otherwise has the error
POLL_SECONDS = 0.02


class Gate:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.lock = directory / "lock"  # held while `release migrate` runs
        self.request = directory / "request.json"
        self.progress = directory / "progress"
        self.decision = directory / "decision"
        self.timings = directory / "timings"  # exists only in a preview (timings.py)
        self.result = directory / "result"  # only if the command has ended without a decision

    def is_attended(self) -> bool:
        try:
            with self.lock.open() as lock:
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False


def read(file: Path) -> str:
    with contextlib.suppress(FileNotFoundError):
        return file.read_text(errors="replace")
    return ""
