"""Verifies backups: restores random directories, and checks the repositories in them."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from random import SystemRandom

from bulkhead.node.disks.budget import room_bytes
from bulkhead.node.volume_backup import history, references, standby, state
from bulkhead.node.volume_backup.references import References, UnsoundError
from bulkhead.node.volume_backup.restic import Restic, ResticError, Snapshot
from bulkhead.node.volume_backup.settings import Settings, Store, Volume

MOST_REPOSITORIES = 50
MOST_DIRECTORIES = 5
SHARE_OF_FREE_SPACE = 0.5
RANDOM = SystemRandom()


def drill(settings: Settings) -> bool:
    """Returns whether the drill passed for all volumes."""
    passed = [_drill(settings, volume) for volume in settings.volumes if not standby.is_idle(volume)]
    return all(passed)


def _drill(settings: Settings, volume: Volume) -> bool:
    started, error, size, count = time.time(), "", 0, 0
    work = state.CACHE / "drill"
    for store in volume.stores:
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        try:
            restored, repositories = _verify(settings, volume, store, work)
            size, count = size + restored, count + repositories
        except (ResticError, UnsoundError, OSError) as problem:
            error = f"{store.name}: {problem}"
            print(f"{volume.id}, {error}", file=sys.stderr, flush=True)
    shutil.rmtree(work, ignore_errors=True)
    seconds = round(time.time() - started)
    result = {
        "at": round(time.time()),
        "seconds": seconds,
        "bytes": size,
        "repositories": count,
        "error": error,
    }
    # The last good result stays beside a later failure.
    state.note(volume.id, **({"failed": result} if error else {"proven": result, "failed": None}))
    return not error


def _verify(settings: Settings, volume: Volume, store: Store, work: Path) -> tuple[int, int]:
    """Bytes and repositories that were restored."""
    restic = Restic(volume, store, settings.ca_file, state.CACHE)
    restic.check()
    snapshot = history.last_good(restic.snapshots())
    if snapshot is None:
        raise ResticError("there is no backup yet")
    budget = min(settings.sample_bytes, int(room_bytes(work) * SHARE_OF_FREE_SPACE))
    size = count = 0
    repositories = sample(restic.dump(snapshot, snapshot.references), MOST_REPOSITORIES)
    for repository in repositories:
        size += _restore(restic, snapshot, repository.path, work, budget - size)
        if (work / repository.path).exists():
            references.reset(work, repository, snapshot.at)
            references.check(work, repository)
            count += 1
    if repositories and not count:
        raise ResticError(
            f"none of {len(repositories)} repositories fits into {budget // 10**6} MB. "
            f"Raise volume_backups_sample_megabytes, or free space in {work.parent}"
        )
    for _ in range(MOST_DIRECTORIES):
        path = _random_directory(
            restic, snapshot, {repository.path.partition("/")[0] for repository in repositories}
        )
        if path and not (work / path).exists():
            size += _restore(restic, snapshot, path, work, budget - size)
    return size, count


def sample(lines: Iterable[str], count: int) -> list[References]:
    """A uniform random sample of the repositories, without loading all of them into memory."""
    chosen: list[str] = []
    for number, line in enumerate(lines):
        if number < count:
            chosen.append(line)
        elif (index := RANDOM.randrange(number + 1)) < count:
            chosen[index] = line
    return [references.parse(line) for line in chosen]


def _restore(restic: Restic, snapshot: Snapshot, path: str, work: Path, budget: int) -> int:
    """Restores a path and returns its size. Skips it and returns 0 if it is larger than `room`."""
    size = sum(int(entry.get("size", 0)) for entry in restic.entries(snapshot, path, recursive=True))
    if size > budget:
        return 0
    (work / path).parent.mkdir(parents=True, exist_ok=True)
    restic.restore(snapshot, path, work)
    return size


def _random_directory(restic: Restic, snapshot: Snapshot, excluded: set[str]) -> str:
    """A random directory with files but no repositories, such as a directory of uploads."""
    path = ""
    while True:
        entries = [
            entry
            for entry in restic.entries(snapshot, path)
            if entry["path"] != str(Path(snapshot.volume, path))
        ]
        subdirectories = [
            entry["name"]
            for entry in entries
            if entry["type"] == "dir" and (path or entry["name"] not in excluded)
        ]
        if not subdirectories:
            return path
        path = f"{path}/{RANDOM.choice(subdirectories)}".lstrip("/")
