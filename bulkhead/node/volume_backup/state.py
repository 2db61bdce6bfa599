"""Each volume's state for `bulkhead status` (bulkhead/cluster/volume_backups.py). It survives a boot."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

from bulkhead.node.files import replace

DIRECTORY = Path(os.environ.get("STATE_DIRECTORY", "/var/lib/bulkhead-volume-backup"))
CACHE = Path(os.environ.get("CACHE_DIRECTORY", "/var/cache/bulkhead-volume-backup"))


def read(name: str) -> dict[str, Any]:
    try:
        return dict(json.loads((DIRECTORY / f"{name}.json").read_text()))
    except (OSError, ValueError):
        return {}


def write(name: str, **found: Any) -> None:
    replace(DIRECTORY / f"{name}.json", json.dumps(found))


def note(name: str, **changes: Any) -> None:
    write(name, **{**read(name), **changes})
