"""The arguments of `bulkhead deploy` and `bulkhead rollback`."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class DeployRequest:
    operation: str
    release: str | None = None
    resume: bool = False
    options: Mapping[str, Any] | None = None
    yes: bool = False
    dry_run: bool = False
    as_json: bool = False
    skip: str | None = None  # hosts, comma-separated
    ref: str | None = None  # of the source, instead of the description's
    source: str | None = None  # a directory, instead of the description's
    values: Mapping[str, str | None] | None = None  # settings instead of the project's; None removes one
    accept_downtime: bool = False
    accept_data_loss: bool = False
    overwrite: bool = False  # what another checkout has applied
    keeps_release: bool = False  # only the settings change; nothing is built or migrated
    wait_seconds: int = 0  # for the lock
