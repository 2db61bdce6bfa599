"""Restores a volume, or one of its directories.

Files that were deleted soon after the target time are only in the backup before it. So a restore takes the
first backup after that time, and adds missing files from the one before.
"""

from __future__ import annotations

import os
import pwd
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from bulkhead.node.disks.budget import room_bytes
from bulkhead.node.object_stores.names import path_of
from bulkhead.node.volume_backup import history, references, state
from bulkhead.node.volume_backup.back_up import has_files, is_available, is_empty, note_restore
from bulkhead.node.volume_backup.references import References, UnsoundError
from bulkhead.node.volume_backup.restic import RESTORED, Restic, ResticError, Snapshot
from bulkhead.node.volume_backup.settings import Settings, Volume

STATE = ".restore"  # no volume has this name
MOST_NAMES = 20  # of damaged repositories, in the state


@dataclass(frozen=True)
class Order:
    id: str
    volume: str
    path: str  # in the volume; empty: all of it
    into: str  # directory on this host; empty: beside the live data
    store: str
    snapshots: tuple[str, ...]  # a file is taken from the first one that has it
    in_place: bool  # on a volume without files
    only_if_lost: bool = False  # leave the volume alone if it has the snapshot's files


def order() -> Order:
    fields = state.read(STATE)["order"]
    return Order(**{**fields, "snapshots": tuple(fields["snapshots"])})


def target_of(volume: Volume, wanted: Order) -> Path:
    return Path(wanted.into) if wanted.into else volume.path / RESTORED / wanted.id


def _stored_path(volume: Volume, wanted: Order) -> str:
    return path_of(wanted.path) if volume.bucket else wanted.path


def restore(settings: Settings, wanted: Order) -> None:
    """Can be repeated after an interruption: unchanged files are kept."""
    volume = settings.volume(wanted.volume)
    target = target_of(volume, wanted)
    store = next(candidate for candidate in volume.stores if candidate.name == wanted.store)
    restic = Restic(volume, store, settings.ca_file, state.CACHE)
    known = {snapshot.id: snapshot for snapshot in restic.snapshots()}
    chosen = [known[id] for id in wanted.snapshots if id in known]
    if not state.read(STATE).get("merging"):
        if len(chosen) < len(wanted.snapshots):
            raise ResticError("a snapshot of the plan has expired")
        # An object store that has lost members can lack any of its files, so it is always completed.
        if wanted.only_if_lost and not volume.bucket and _is_intact(volume, chosen[0]):
            state.note(STATE, intact=True)
            return
        _restore(restic, chosen, volume, replace(wanted, path=_stored_path(volume, wanted)), target)
    if wanted.in_place:
        with state.locked():  # a backup must not see half of the files
            state.note(STATE, phase="placing", merging=True)
            volume.upload(target)
            conflicts = list(merge(target, volume.path)) if target.exists() else []
            shutil.rmtree(target, ignore_errors=True)
            state.note(STATE, left=[] if volume.bucket else conflicts[:MOST_NAMES])
            if good := [snapshot for snapshot in history.good(known.values()) if snapshot in chosen]:
                note_restore(volume, good[-1])


def _is_intact(volume: Volume, snapshot: Snapshot) -> bool:
    """Whether the volume has most of the snapshot's files. Those written to a rebuilt volume do not count."""
    # A restore rewrites files of repositories, so their age says nothing afterwards.
    was_restored = state.read(volume.id).get("restored", {}).get("snapshot") == snapshot.id
    modified_before = None if was_restored else snapshot.ended
    return has_files(volume.path, history.required_files(snapshot), modified_before=modified_before)


def _restore(restic: Restic, chosen: list[Snapshot], volume: Volume, wanted: Order, target: Path) -> None:
    _create_directory(volume, (target / wanted.path).parent if wanted.path else target)
    if not wanted.into:
        (volume.path / RESTORED).chmod(0o700)
    restored_any = False
    for number, snapshot in enumerate(chosen):
        if wanted.path and not restic.entries(snapshot, wanted.path):
            continue
        state.note(STATE, phase="restoring")
        restic.restore(snapshot, wanted.path, target, only_missing=number > 0)
        restored_any = True
    if not restored_any:
        raise ResticError(f"the backups have no {wanted.path}")
    repositories = _reset_references(restic, chosen, wanted.path, target)
    damaged = _check(target, repositories)
    state.note(
        STATE,
        directory=str(target / wanted.path),
        repositories=len(repositories),
        damaged=damaged[:MOST_NAMES],
        damaged_count=len(damaged),
    )


def _create_directory(volume: Volume, directory: Path) -> None:
    """Creates the directory and any missing parents, owned by the volume's owner."""
    missing = [path for path in (directory, *directory.parents) if not path.exists()]
    directory.mkdir(parents=True, exist_ok=True)
    owner = volume.path.stat()
    for path in missing:
        path.chmod(0o750)
        if not os.geteuid():
            os.chown(path, owner.st_uid, owner.st_gid)


def _reset_references(restic: Restic, snapshots: list[Snapshot], path: str, target: Path) -> list[References]:
    done: dict[str, References] = {}
    for snapshot in snapshots:
        for repository in _references_in(restic, snapshot, path):
            if repository.path not in done and (target / repository.path).is_dir():
                references.reset(target, repository, snapshot.at)
                done[repository.path] = repository
                if len(done) % 100 == 1:
                    state.note(STATE, phase="references", repositories=len(done))
    return list(done.values())


def _references_in(restic: Restic, snapshot: Snapshot, path: str) -> Iterator[References]:
    for line in restic.dump(snapshot, snapshot.references):
        repository = references.parse(line)
        if not path or repository.path == path or repository.path.startswith(f"{path}/"):
            yield repository


def _check(target: Path, repositories: list[References]) -> list[str]:
    damaged = []
    for number, repository in enumerate(repositories):
        if number % 100 == 0:
            state.note(STATE, phase="checking", repositories=len(repositories), checked=number)
        try:
            references.check(target, repository)
        except UnsoundError as error:
            damaged.append(f"{repository.path}: {error}")
    return damaged


def merge(source: Path, target: Path) -> Iterator[str]:
    """Moves missing entries into the live directory. Yields paths that exist in both, and keeps those."""
    for entry in sorted(source.iterdir()):
        live = target / entry.name
        if not os.path.lexists(live):
            entry.rename(live)
        elif live.is_dir() and entry.is_dir() and not entry.is_symlink():
            yield from merge(entry, live)
        else:
            yield str(live)


def place(settings: Settings, wanted: Order) -> str:
    """Moves the restored files to their live path. Returns a message for the operator."""
    volume = settings.volume(wanted.volume)
    target = target_of(volume, wanted)
    path = _stored_path(volume, wanted)
    restored, live = target / path, volume.path / path
    if not restored.exists():
        raise FileNotFoundError(f"{restored} does not exist: it may have been moved already")
    volume.refresh()
    volume.upload(target, overwrite=bool(wanted.path))
    if not wanted.path:
        conflicts = len(list(merge(restored, live)))
        return f"Restored the missing files of {live}. Kept {conflicts} existing files and directories."
    before = volume.path / RESTORED / f"{wanted.id}.before"
    _create_directory(volume, live.parent)
    if live.exists():
        live.rename(before)
    restored.rename(live)
    return f"Restored {wanted.path if volume.bucket else live}." + (
        f" The previous version is in {before}." if before.exists() else ""
    )


# --- for operators ------------------------------------------------------------------------------------------


def inspect(settings: Settings) -> dict[str, Any]:
    """The volumes of this host and their snapshots."""
    stores = {volume.id: {"stores": _stores(settings, volume)} for volume in settings.volumes}
    become(settings.user)
    return {volume.id: {**stores[volume.id], **_files(volume)} for volume in settings.volumes}


def _stores(settings: Settings, volume: Volume) -> dict[str, Any]:
    stores = {}
    for store in volume.stores:
        try:
            # Without a cache, because its files would belong to another user than those of a backup.
            snapshots = Restic(volume, store, settings.ca_file, None).snapshots()
            stores[store.name] = {"error": "", "snapshots": [vars(snapshot) for snapshot in snapshots]}
        except ResticError as error:
            stores[store.name] = {"error": str(error), "snapshots": []}
    return stores


def _files(volume: Volume) -> dict[str, Any]:
    is_mounted = is_available(volume)
    return {
        "path": str(volume.path),
        "mounted": is_mounted,
        "empty": is_mounted and (volume.bucket.is_empty() if volume.bucket else is_empty(volume.path)),
        "free_bytes": max(room_bytes(volume.path), 0) if is_mounted else 0,
    }


def become(user: str) -> None:
    if user and not os.geteuid():
        entry = pwd.getpwnam(user)
        os.initgroups(user, entry.pw_gid)
        os.setgid(entry.pw_gid)
        os.setuid(entry.pw_uid)
