"""A member of the object store, as garage-member on its host reports it."""

from collections.abc import Mapping
from dataclasses import dataclass, field

SERVE_ALONE = "sudo /usr/local/lib/bulkhead/garage-member serve-alone"


@dataclass(frozen=True)
class GarageMember:
    members: Mapping[str, bool]  # of its layout, and whether it is connected to them
    has_quorum: bool
    is_full: bool
    is_syncing: bool
    missing_blocks: int
    free_bytes: int | None
    is_alone: bool = False  # an operator has lowered its quorum to one
    worker_errors: Mapping[str, str] = field(default_factory=dict)  # of those that keep failing, by name
