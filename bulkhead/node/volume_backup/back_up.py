"""Backs up one volume to all its stores."""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path
from typing import Any

from bulkhead.node.postgres_backup.plan import DAY_SECONDS, last_due
from bulkhead.node.volume_backup import references, state
from bulkhead.node.volume_backup.restic import RESTORED, Restic, ResticError, Snapshot
from bulkhead.node.volume_backup.settings import Settings, Store, Volume

NOT_OF_THE_VOLUME = (RESTORED, "lost+found")
PRUNE_SECONDS = 7 * DAY_SECONDS
TELL_SECONDS = 20


class VolumeError(Exception):
    """The volume is not fit for a backup."""


def due(settings: Settings) -> bool:
    """Backs up the volumes whose daily backup is due. Returns whether all succeeded."""
    worked = True
    for volume in settings.volumes:
        moment = last_due(time.time(), settings.hour, volume.id)
        known = state.read(volume.id).get("stores", {})
        stores = [store for store in volume.stores if _is_due(known.get(store.name, {}), moment)]
        worked = back_up(settings, volume, stores) and worked
    return worked


def _is_due(known: dict[str, Any], moment: float) -> bool:
    """A failed backup stays due. `bulkhead status` reports the fault until one succeeds."""
    return bool(known.get("error")) or (known.get("last") or 0) < moment


def back_up(settings: Settings, volume: Volume, stores: list[Store] | tuple[Store, ...]) -> bool:
    worked = True
    for store in stores:
        error = ""
        state.note(volume.id, running={"store": store.name, "since": time.time(), "percent": 0})
        try:
            _send(settings, volume, store)
        except (ResticError, VolumeError, OSError) as problem:
            worked, error = False, str(problem)
            print(f"{volume.id}, {store.name}: {error}", file=sys.stderr, flush=True)
        _publish(volume, store, error=error, tried=time.time())
        state.note(volume.id, running=None)
    return worked


def _publish(volume: Volume, store: Store, **changes: Any) -> None:
    known = state.read(volume.id).get("stores", {})
    found = {name: known[name] for name in (each.name for each in volume.stores) if name in known}
    found[store.name] = {**known.get(store.name, {}), **changes}
    state.note(volume.id, stores=found)


def _send(settings: Settings, volume: Volume, store: Store) -> None:
    restic = Restic(volume, store, settings.ca_file, state.CACHE)
    restic.prepare()
    before = restic.snapshots()
    _require_files(volume, before)
    at = time.time()
    file = write_references(volume)
    told = 0.0

    def tell(part: float) -> None:
        nonlocal told
        if time.monotonic() - told > TELL_SECONDS:
            told = time.monotonic()
            running = {"store": store.name, "since": at, "percent": int(100 * part)}
            state.note(volume.id, running=running)

    restic.back_up(at, file, tell)
    pruned = state.read(volume.id).get("stores", {}).get(store.name, {}).get("pruned") or 0
    prunes = time.time() - pruned > PRUNE_SECONDS
    restic.forget(settings.kept_days, prune=prunes)
    found = restic.snapshots()
    _publish(
        volume,
        store,
        first=found[0].at,
        last=found[-1].at,
        ended=time.time(),
        files=found[-1].files,
        bytes=found[-1].size,
        **({"pruned": time.time()} if prunes else {}),
    )


def _require_files(volume: Volume, before: list[Snapshot]) -> None:
    """A volume that is not mounted must not replace its backups."""
    if not is_mounted(volume.path):
        raise VolumeError(f"{volume.path} is not mounted")
    if before and before[-1].files > 1 and is_empty(volume.path):
        raise VolumeError(f"{volume.path} is empty, and its last backup has {before[-1].files} files")


def is_mounted(path: Path) -> bool:
    """Whether the path is a mount point. Also detects bind mounts within one file system."""
    places = (line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines())
    return str(path) in places


def is_empty(path: Path) -> bool:
    """Whether it has no file. Directories without any do not count."""
    for directory, directories, names in os.walk(path, onerror=_fail):
        if names:
            return False
        if Path(directory) == path:
            directories[:] = [name for name in directories if name not in NOT_OF_THE_VOLUME]
    return True


def _fail(error: OSError) -> None:
    raise error


def write_references(volume: Volume) -> Path:
    file = state.DIRECTORY / f"{volume.id}.references"
    new = file.with_suffix(".new")
    with new.open("w") as lines:
        for one in references.find(volume.path, NOT_OF_THE_VOLUME):
            lines.write(one.line())
    new.replace(file)
    return file
