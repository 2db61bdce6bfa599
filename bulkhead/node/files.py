"""Atomic and durable file writes, and mount points."""

from __future__ import annotations

import contextlib
import grp
import os
from pathlib import Path

PKI = "/etc/bulkhead/pki/"


def replace(path: Path, text: str, mode: int = 0o644, group: str | None = None) -> None:
    """Replaces a file atomically: readers see the old or the new content, even after a power failure."""
    new = path.with_name(f".{path.name}.{os.getpid()}.new")
    try:
        with open(new, "w", encoding="utf-8", opener=lambda name, flags: os.open(name, flags, mode)) as file:
            if group:
                os.fchown(file.fileno(), -1, grp.getgrnam(group).gr_gid)
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        new.chmod(mode)
        new.replace(path)
    except BaseException:
        with contextlib.suppress(OSError):
            new.unlink()
        raise


def sync_directory(path: Path) -> None:
    """Flushes the directory to disk, so that files replaced in it survive a power failure."""
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def is_mounted(path: Path) -> bool:
    """Whether the path is a mount point. Detects bind mounts, and never touches a file system that hangs."""
    mount_points = (line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
    return str(path) in mount_points
