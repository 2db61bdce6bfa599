"""A member of the object store, as garage-member on its host reports it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class GarageMember:
    members: Mapping[str, bool]  # of its layout, and whether it is connected to them
    has_quorum: bool
    is_full: bool
    is_syncing: bool
    missing_blocks: int
    free_bytes: int | None
