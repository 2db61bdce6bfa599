"""Each volume's state for `bulkhead status` (bulkhead/cluster/volume_backups.py). It survives a reboot."""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace

DIRECTORY = Path(os.environ.get("STATE_DIRECTORY", "/var/lib/bulkhead-volume-backup"))
CACHE = Path(os.environ.get("CACHE_DIRECTORY", "/var/cache/bulkhead-volume-backup"))


@contextmanager
def locked(*, wait: bool = True) -> Iterator[bool]:
    """Excludes other backups of this host. Yields False if one runs and `wait` is not set."""
    with (DIRECTORY / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
            acquired = True
        except BlockingIOError:
            acquired = False
        yield acquired


def read(name: str) -> dict[str, Any]:
    try:
        return dict(json.loads((DIRECTORY / f"{name}.json").read_text()))
    except (OSError, ValueError):
        return {}


def write(name: str, **fields: Any) -> None:
    replace(DIRECTORY / f"{name}.json", json.dumps(fields))


def note(name: str, **changes: Any) -> None:
    write(name, **{**read(name), **changes})
