"""The settings that the role volume_backup writes for this host."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.node.disks.budget import ReserveError, require_reserve, reserve_bytes, watched
from bulkhead.node.object_stores.bucket import Bucket

MEDIA = "media"  # as on a volume, so that its backups can be restored to the object store
FILE = Path(os.environ.get("BULKHEAD_VOLUME_BACKUP", "/etc/bulkhead/volume-backup.json"))


@dataclass(frozen=True)
class Store:
    """A destination for one volume's backups: restic calls it a repository."""

    name: str  # host or bucket, as `bulkhead status` shows it
    location: str  # as restic reads it
    environment: Mapping[str, str]  # logins
    options: tuple[str, ...] = ()
    space_password: str = ""  # of the login that reads a backup host's free space


@dataclass(frozen=True)
class Volume:
    id: str
    path: Path
    password: str  # encrypts the backups
    stores: tuple[Store, ...]
    local: bool = False  # a plain directory, not a mount point
    bucket: Bucket | None = None  # of the object store; `media` is then only its mirror
    standby_for: str = ""  # this host backs it up only while the object store at this address is down
    paired: bool = False  # this host backs it up only while it is the primary of its pair
    hourly: bool = False  # otherwise daily

    def refresh(self) -> str:
        """Updates the mirror. Returns an error if single files failed, which must not block all backups."""
        if self.bucket:
            try:
                with watched(self._require_disk_space):
                    self.bucket.mirror(self.path / MEDIA)
            except ReserveError:
                raise
            except OSError as error:
                self.bucket.is_empty()  # raises if the object store is down
                return str(error)
        return ""

    def _require_disk_space(self) -> None:
        require_reserve("the mirror's host", shutil.disk_usage(self.path).free, reserve_bytes(self.path))

    def upload(self, restored: Path, *, overwrite: bool = False) -> None:
        """Copies restored files to the bucket."""
        if self.bucket and (restored / MEDIA).is_dir():
            self.bucket.restore(restored / MEDIA, "--ignore-times" if overwrite else "--ignore-existing")


@dataclass(frozen=True)
class Settings:
    volumes: tuple[Volume, ...]
    hour: int  # of the daily backup
    kept_days: int
    sample_bytes: int  # of a drill
    ca_file: str = ""
    user: str = ""  # owner of the volumes' files, on clients of a file system where root cannot read them
    min_kept_days: int | None = None  # while a backup host is short of space

    def volume(self, id: str) -> Volume:
        return next(volume for volume in self.volumes if volume.id == id)


def load(file: Path = FILE) -> Settings:
    config = json.loads(file.read_text())
    return Settings(
        volumes=tuple(map(_volume, config["volumes"])),
        hour=config["hour"],
        kept_days=config["kept_days"],
        sample_bytes=config["sample_megabytes"] * 10**6,
        ca_file=config["ca_file"],
        user=config["user"],
        min_kept_days=config.get("min_kept_days"),
    )


def _volume(entry: Mapping[str, Any]) -> Volume:
    return Volume(
        id=entry["id"],
        path=Path(entry["path"]),
        password=entry["password"],
        stores=tuple(map(_store, entry["stores"])),
        local=entry.get("local", False),
        bucket=Bucket(entry["key"]) if "key" in entry else None,
        standby_for=entry.get("standby_for", ""),
        paired=entry.get("paired", False),
        hourly=entry.get("hourly", False),
    )


def _store(entry: Mapping[str, Any]) -> Store:
    return Store(
        name=entry["name"],
        location=entry["location"],
        environment=entry["environment"],
        options=tuple(entry["options"]),
        space_password=entry.get("space_password", ""),
    )
