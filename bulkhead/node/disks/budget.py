"""The disk budget: other writers leave a reserve free for PostgreSQL, its backups, etcd and RabbitMQ."""

from __future__ import annotations

import glob
import os
import shutil
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

MEGABYTE = 2**20
RESERVE = Path("/etc/bulkhead/disk-reserve")  # in MB. Role base writes it
DISK_STATE = Path("/run/bulkhead-disk")  # of disk_watch.py
# Builds and releases may use this much of the reserve, so that deploys still work when uploads have stopped.
DEPLOY_ALLOWANCE_BYTES = 1024 * MEGABYTE
# Only root and their owners can list these directories, so other users see just the first four.
PROTECTED = (
    *("/var/lib/postgresql", "/var/lib/pgbackrest", "/var/lib/etcd", "/var/lib/rabbitmq"),
    *("/var/lib/postgresql/*/*", "/var/lib/postgresql/*/*/pg_wal"),
)
_CHECK_SECONDS = 0.5


class ReserveError(OSError):
    """A writer has reached the reserve."""


def reserve_bytes(path: str | Path) -> int:
    """0 before the first converge, and on a file system with nothing to protect."""
    try:
        megabytes = int(RESERVE.read_text())
    except FileNotFoundError:
        return 0
    devices = set(map(_device, protected_paths()))
    return megabytes * MEGABYTE if os.stat(path).st_dev in devices else 0


def protected_paths() -> list[str]:
    return [path for pattern in PROTECTED for path in glob.glob(pattern)]


def _device(path: str) -> int | None:
    try:
        return os.stat(path).st_dev
    except OSError:  # a restore has just removed it
        return None


def deploy_reserve_bytes(path: str | Path) -> int:
    return max(reserve_bytes(path) - DEPLOY_ALLOWANCE_BYTES, 0)


def room_bytes(path: str | Path) -> int:
    """The free space above the reserve. It can be negative."""
    return shutil.disk_usage(path).free - reserve_bytes(path)


def require_reserve(host: str, free: int, reserve: int) -> None:
    if free < reserve:
        raise ReserveError(
            f"{host} has {free // MEGABYTE} MB of disk left, and keeps {reserve // MEGABYTE} MB in reserve. "
            "Free some space (docs/hosts.md#disk-space)"
        )


@contextmanager
def watched(check: Callable[[], None]) -> Iterator[None]:
    """Calls `check` now, and then twice a second. Its exception interrupts the block. For the main thread."""

    def on_timer(*_: object) -> None:
        check()
        signal.setitimer(signal.ITIMER_REAL, _CHECK_SECONDS)

    previous = signal.signal(signal.SIGALRM, on_timer)
    try:
        on_timer()
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)
