"""Writes files that other programs read at any moment."""

from __future__ import annotations

import contextlib
import grp
import os
from pathlib import Path


def replace(path: Path, text: str, mode: int = 0o644, group: str | None = None) -> None:
    """Replace a file so that a reader, or a power cut, finds the old or the new content, whole."""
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
    """Write the directory's entries to disk: files that were replaced in it survive a power cut."""
    handle = os.open(path, os.O_RDONLY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)
