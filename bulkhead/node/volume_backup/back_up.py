"""Backs up one volume to all its stores."""

from __future__ import annotations

import base64
import json
import os
import sys
import time
from contextlib import nullcontext
from http.client import NOT_FOUND, OK
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from bulkhead.node.disks.budget import ReserveError, require_reserve, watched
from bulkhead.node.files import is_mounted
from bulkhead.node.http_client import Connection
from bulkhead.node.postgres_backup.plan import DAY_SECONDS, last_due
from bulkhead.node.tls import client_context
from bulkhead.node.volume_backup import history, references, standby, state
from bulkhead.node.volume_backup.restic import RESTORED, Restic, ResticError, Snapshot
from bulkhead.node.volume_backup.settings import Settings, Store, Volume

NOT_OF_THE_VOLUME = (RESTORED, "lost+found")
PRUNE_SECONDS = 7 * DAY_SECONDS
PROGRESS_SECONDS = 20
_HOURLY_SECONDS = 55 * 60  # the timer fires every ten minutes
_CHECK_SECONDS = 3
# Each attempt fills the disk to its reserve, which stops uploads for a while.
_FULL_DISK_RETRY_SECONDS = 6 * 3600


class VolumeError(Exception):
    """The volume cannot be backed up."""


class EmptyVolumeError(VolumeError):
    """The volume has lost all files of its last good snapshot."""


def due(settings: Settings) -> bool:
    """Backs up the volumes whose backup is due. Returns whether all succeeded."""
    succeeded = True
    for volume in settings.volumes:
        if (volume.standby_for or volume.paired) and not standby.take_turn(settings, volume):
            continue
        now = time.time()
        cutoff = now - _HOURLY_SECONDS if volume.hourly else last_due(now, settings.hour, volume.id)
        saved = state.read(volume.id)
        cutoff = max(cutoff, int(saved.get("restored", {}).get("at", 0)))
        known = saved.get("stores", {})
        stores = [store for store in volume.stores if _is_due(known.get(store.name, {}), cutoff)]
        succeeded = back_up(settings, volume, stores) and succeeded
    return succeeded


def _is_due(known: dict[str, Any], cutoff: float) -> bool:
    """A failed backup stays due. `bulkhead status` reports the fault until one succeeds."""
    if time.time() < known.get("retry_at", 0):
        return False
    return bool(known.get("error")) or (known.get("last") or 0) < cutoff


def replace_missing(settings: Settings) -> None:
    """Reports each backup host that lacks a repository, as a rebuilt one does, and backs up to it."""
    if not _missing(settings):
        return  # without the lock, which would make a due backup skip its turn
    with state.locked():
        missing = _missing(settings)
        for volume, store in missing:
            error = "the host has no repository yet, so a full backup was started"
            _publish(volume, store, first=None, last=None, files=0, bytes=0, error=error)
        for volume, store in missing:
            back_up(settings, volume, [store])


def _missing(settings: Settings) -> list[tuple[Volume, Store]]:
    """Leaves a volume's first backup, and retries of failed ones, to due()."""
    return [
        (volume, store)
        for volume in settings.volumes
        if not (volume.standby_for or standby.is_idle(volume))
        and (known := state.read(volume.id).get("stores"))
        for store in volume.stores
        if (store.name not in known or known[store.name].get("last")) and _lacks_repository(settings, store)
    ]


def _lacks_repository(settings: Settings, store: Store) -> bool:
    login = (
        store.environment.get("RESTIC_REST_USERNAME", ""),
        store.environment.get("RESTIC_REST_PASSWORD", ""),
    )
    return _config_of(settings, store, *login)[0] == NOT_FOUND


def _disk_space(settings: Settings, store: Store) -> dict[str, int]:
    """A backup host with a disk budget serves its free space like a repository (disks/disk_watch.py)."""
    status, content = _config_of(settings, store, "_disk", store.space_password)
    return dict(json.loads(content)) if status == OK else {}


def _require_disk_space(settings: Settings, store: Store) -> None:
    if space := _disk_space(settings, store):
        require_reserve(store.name, space["free"], space["reserve"])


def _config_of(settings: Settings, store: Store, user: str, password: str) -> tuple[int, bytes]:
    """Asks restic's server directly: restic would derive its key each time, and retry a dead host."""
    if not store.location.startswith("rest:") or not password:
        return 0, b""
    address = urlsplit(store.location.removeprefix("rest:")).netloc
    headers = {"Authorization": f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}"}
    try:
        context = client_context(settings.ca_file, identity=None)
        response = Connection(address, seconds=_CHECK_SECONDS, tls=context).fetch(f"/{user}/config", headers)
        return response.status, response.body
    except OSError:
        return 0, b""  # `status` reports a host that is down


def back_up(
    settings: Settings,
    volume: Volume,
    stores: list[Store] | tuple[Store, ...],
    *,
    accept_deletions: bool = False,
) -> bool:
    """Returns whether each store has a new good snapshot."""
    succeeded = True
    for store in stores:
        error, retry_at = "", 0.0
        state.note(volume.id, running={"store": store.name, "since": time.time(), "percent": 0})
        try:
            _send(settings, volume, store, accept_deletions)
            if suspect := state.read(volume.id)["stores"][store.name]["suspect"]:
                succeeded = False
                print(f"{volume.id}, {store.name}: {suspect}", file=sys.stderr, flush=True)
        except (ResticError, VolumeError, OSError) as problem:
            succeeded, error = False, str(problem)
            if isinstance(problem, EmptyVolumeError):
                _publish(volume, store, suspect=error)
            if isinstance(problem, ReserveError):
                retry_at = time.time() + _FULL_DISK_RETRY_SECONDS
                error += f", then run: bulkhead volumes.backup {volume.id}"
            print(f"{volume.id}, {store.name}: {error}", file=sys.stderr, flush=True)
        _publish(volume, store, error=error, tried=time.time(), retry_at=retry_at)
        state.note(volume.id, running=None)
    return succeeded


def _publish(volume: Volume, store: Store, **changes: Any) -> None:
    known = state.read(volume.id).get("stores", {})
    stores = {
        name: known[name] for name in (configured.name for configured in volume.stores) if name in known
    }
    stores[store.name] = {**known.get(store.name, {}), **changes}
    state.note(volume.id, stores=stores)


def _send(settings: Settings, volume: Volume, store: Store, accept_deletions: bool) -> None:
    restic = Restic(volume, store, settings.ca_file, state.CACHE)
    restic.prepare()
    snapshots = restic.snapshots()
    good = history.last_good(snapshots)
    if not is_available(volume):
        raise VolumeError(f"{volume.path} is not mounted")
    at = time.time()
    mirror_error = volume.refresh()
    if good and good.volume_files and not accept_deletions and is_empty(volume.path):
        raise EmptyVolumeError(f"{volume.path} is empty, and its last backup has {good.volume_files} files")
    accepted = accept_deletions or bool(good and _is_restored(volume, good))
    file = write_references(volume)
    reported_at = 0.0

    def report(fraction: float) -> None:
        nonlocal reported_at
        if time.monotonic() - reported_at > PROGRESS_SECONDS:
            reported_at = time.monotonic()
            running = {"store": store.name, "since": at, "percent": int(100 * fraction)}
            state.note(volume.id, running=running)

    has_no_budget = _config_of(settings, store, "_disk", store.space_password)[0] == NOT_FOUND
    try:
        with nullcontext() if has_no_budget else watched(lambda: _require_disk_space(settings, store)):
            restic.back_up(at, file, report, parent=good, accepted=accepted)
    except ReserveError:
        restic.run("unlock")
        # The retention runs only after a backup, which may not fit until this has made room.
        if good and good == snapshots[-1] and _disk_space(settings, store).get("is_short"):
            restic.forget(history.expired(snapshots, _kept_days(settings, snapshots, is_short=True)))
        restic.run("prune", "--max-repack-size=0")  # also deletes what this attempt has sent
        raise
    _apply_retention(settings, volume, store, restic)
    if mirror_error:
        raise VolumeError(f"the backup lacks some files: {mirror_error}")


def _apply_retention(settings: Settings, volume: Volume, store: Store, restic: Restic) -> None:
    """Expires old snapshots unless the new one is suspect, and publishes what the store has."""
    snapshots = restic.snapshots()
    newest, good = snapshots[-1], history.good(snapshots)[-1]
    pruned = state.read(volume.id).get("stores", {}).get(store.name, {}).get("pruned") or 0
    is_short = bool(_disk_space(settings, store).get("is_short"))
    prunes = newest == good and time.time() - pruned > (DAY_SECONDS if is_short else PRUNE_SECONDS)
    suspect = ""
    if newest == good:
        restic.forget(
            history.expired(snapshots, _kept_days(settings, snapshots, is_short=is_short and prunes))
        )
        if prunes:
            restic.run("prune")
        snapshots = restic.snapshots()
    else:
        suspect = (
            f"{volume.path} has only {newest.inherited_files} of the {good.volume_files} files "
            "of its last good backup"
        )
    _publish(
        volume,
        store,
        first=snapshots[0].at,
        last=newest.at,
        ended=time.time(),
        files=newest.files,
        bytes=newest.size,
        suspect=suspect,
        **({"pruned": time.time()} if prunes else {}),
    )


def _kept_days(settings: Settings, snapshots: list[Snapshot], *, is_short: bool) -> float:
    """A store that is short of space gives up its oldest week, as it does of the databases' backups."""
    if not is_short or settings.min_kept_days is None:
        return settings.kept_days
    covered = min((snapshots[-1].at - snapshots[0].at) / DAY_SECONDS, settings.kept_days)
    return max(covered - 7, settings.min_kept_days)


def _is_restored(volume: Volume, good: Snapshot) -> bool:
    """Whether the volume has the files of a restore since that snapshot, which may be of an earlier time."""
    restored = state.read(volume.id).get("restored")
    return bool(restored and restored["at"] > good.at and has_files(volume.path, restored["required_files"]))


def note_restore(volume: Volume, snapshot: Snapshot) -> None:
    """Clears the findings about the lost files, and makes a backup due."""
    stores = {
        name: {**known, "suspect": "", "error": "" if known.get("suspect") else known.get("error", "")}
        for name, known in state.read(volume.id).get("stores", {}).items()
    }
    required = max(history.required_files(snapshot), 1)
    restored = {"at": time.time(), "snapshot": snapshot.id, "required_files": required}
    state.note(volume.id, stores=stores, restored=restored)


def is_available(volume: Volume) -> bool:
    return volume.path.is_dir() if volume.local else is_mounted(volume.path)


def is_empty(path: Path) -> bool:
    """Whether it has no file. Directories without any do not count."""
    return not has_files(path, 1)


def has_files(path: Path, count: int, *, modified_before: float | None = None) -> bool:
    """Whether a volume has at least this many files. It reads no further than necessary."""
    for directory, directories, names in os.walk(path, onerror=_fail):
        if modified_before is None:
            count -= len(names)
        else:
            count -= sum(_is_older(Path(directory, name), modified_before) for name in names)
        if count <= 0:
            return True
        if Path(directory) == path:
            directories[:] = [name for name in directories if name not in NOT_OF_THE_VOLUME]
    return False


def _is_older(file: Path, cutoff: float) -> bool:
    try:
        return file.lstat().st_mtime < cutoff
    except FileNotFoundError:
        return False


def _fail(error: OSError) -> None:
    raise error


def write_references(volume: Volume) -> Path:
    file = state.DIRECTORY / f"{volume.id}.references"
    new = file.with_suffix(".new")
    with new.open("w") as lines:
        for repository in references.find(volume.path, NOT_OF_THE_VOLUME):
            lines.write(repository.line())
    new.replace(file)
    return file
