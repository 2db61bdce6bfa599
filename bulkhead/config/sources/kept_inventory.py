"""Caches a lab's inventory, because `ansible-inventory` takes most of a command's start time.

Only a lab has a state directory (BULKHEAD_STATE, scripts/with-environment), and its secrets are already files
there. Secrets from a vault are never written.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from bulkhead.config.private_file import replace_private

NAME = "inventory.json"


def kept(read: Callable[[], Mapping[str, Any]], root: Path) -> Mapping[str, Any]:
    """The result of `read`, or the cached one if the sources are the same."""
    state = os.environ.get("BULKHEAD_STATE")
    if not state:
        return read()
    file, sources = Path(state, NAME), _digest(root)
    try:
        cache = json.loads(file.read_text())
        if cache["sources"] == sources:
            cached: Mapping[str, Any] = cache["data"]
            return cached
    except (OSError, ValueError, KeyError, TypeError):
        pass  # no cache yet, or in another format
    data = read()
    replace_private(file, json.dumps({"sources": sources, "data": data}))
    return data


def _digest(root: Path) -> str:
    """A digest of all files that the inventory depends on."""
    digest = hashlib.sha256()
    named = [Path(name) for name in os.environ.get("ANSIBLE_INVENTORY", "").split(",")]
    files = [file for name in named for file in (sorted(name.rglob("*")) if name.is_dir() else [name])]
    for file in (root / "ansible.cfg", root / "requirements.txt", *files):
        if file.is_file():
            digest.update(f"{file}\0{file.stat().st_size}\0".encode() + file.read_bytes())
    return digest.hexdigest()
