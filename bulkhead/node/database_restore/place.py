"""Where a restored database is on this host, and the progress of its restore."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from bulkhead.node.files import replace

SETTINGS = Path("/etc/patroni/config.yml")
WORK = Path("/var/lib/postgresql/restore")

# `cluster` replaces the data of this host's member. `copy` and `drill` are beside it.
CLUSTER, COPY, DRILL = "cluster", "copy", "drill"
KINDS = (CLUSTER, COPY, DRILL)
NO_BACKUP = "none"  # as a backup: recover the data that the member has


@dataclass(frozen=True)
class RestoreOrder:
    """A restore request. `id` identifies the operation, so that a repeated request resumes it."""

    id: str
    target: str  # UTC, as PostgreSQL reads it
    backup: str  # pgBackRest's label
    timeline: str  # its number, "latest" or "current"
    repository: int = 0  # its number; 0: any; -1: none
    fence: bool = False  # keep all other members of the old cluster out of the repositories


@dataclass(frozen=True)
class Place:
    kind: str
    patroni: Mapping[str, Any]

    @classmethod
    def of(cls, kind: str) -> Place:
        return cls(kind, yaml.safe_load(SETTINGS.read_text()))

    @property
    def stanza(self) -> str:
        return str(self.patroni["scope"])

    @property
    def programs(self) -> Path:
        return Path(self.patroni["postgresql"]["bin_dir"])

    @property
    def work(self) -> Path:
        """The restore's own files, readable by PostgreSQL's user only."""
        return WORK / self.kind

    @property
    def data(self) -> Path:
        in_place = self.kind == CLUSTER
        return Path(self.patroni["postgresql"]["data_dir"]) if in_place else self.work / "data"

    @property
    def socket(self) -> Path:
        return self.work / "socket"

    @property
    def unit(self) -> str:
        return f"bulkhead-restore-{self.kind}.service"

    @property
    def preloaded(self) -> str:
        return str(self.patroni["postgresql"]["parameters"].get("shared_preload_libraries", ""))

    def order(self) -> RestoreOrder | None:
        try:
            return RestoreOrder(**json.loads((self.work / "wish.json").read_text()))
        except FileNotFoundError:
            return None

    def state(self) -> dict[str, Any]:
        try:
            state: dict[str, Any] = json.loads((self.work / "state.json").read_text())
        except FileNotFoundError:
            return {}
        return state

    def note(self, **changes: Any) -> None:
        """Updates the state that `status` shows."""
        replace(self.work / "state.json", json.dumps({**self.state(), **changes}))

    def write_order(self, order: RestoreOrder) -> None:
        (self.work / "state.json").unlink(missing_ok=True)
        replace(self.work / "wish.json", json.dumps(vars(order)))


def create_directories(place: Place) -> None:
    """Creates the restore's directories. The caller, PostgreSQL's user, owns them."""
    os.umask(0o077)
    for name in ("", "socket", "spool", "lock", "tablespaces"):
        (place.work / name).mkdir(parents=True, exist_ok=True)
    place.data.mkdir(parents=True, exist_ok=True)
