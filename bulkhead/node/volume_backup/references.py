"""Git and Mercurial references, as they were before a backup read the files.

People push while a backup runs, so a backup may have a branch without its last objects. Objects are never
deleted or changed. So references that were read first, with objects that were read later, form a consistent
repository.

Git: HEAD, the branches and tags. Mercurial: the number of changesets, bookmarks and phases.
"""

from __future__ import annotations

import json
import os
import shutil
import struct
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from bulkhead.node.processes import capture

GIT, HG = "git", "hg"
GIT_LOCKS = ("HEAD.lock", "packed-refs.lock", "config.lock", "shallow.lock")
HG_FILES = (".hg/bookmarks", ".hg/store/bookmarks", ".hg/store/phaseroots")
HG_LOCKS = (".hg/wlock", ".hg/store/lock")
CHANGELOG = ".hg/store/00changelog.i"
ENTRY_BYTES = 64  # of a changeset in the changelog
INLINE = 1 << 16  # the data of a changeset follow its entry
CLOCK_SECONDS = 60  # allowed clock skew; a larger value only rebuilds more repositories


@dataclass(frozen=True)
class References:
    path: str  # of the repository, in the volume
    kind: str
    files: dict[str, str]  # by path in the repository; bytes as latin-1
    changesets: int = 0  # of Mercurial

    def line(self) -> str:
        return json.dumps(asdict(self)) + "\n"


def parse(line: str) -> References:
    return References(**json.loads(line))


def find(top: Path, without: Iterable[str] = (), path: str = "") -> Iterator[References]:
    """The references of all repositories below `top`. Directories that vanish meanwhile are left out."""
    try:
        with os.scandir(top / path) as listing:
            entries = {entry.name: entry.is_dir(follow_symlinks=False) for entry in listing}
        if entries.get("objects") and entries.get("refs") and "HEAD" in entries:
            yield _git(top, path)
            return
        if entries.get(".hg"):
            yield _hg(top, path)
            return
    except (FileNotFoundError, NotADirectoryError):
        return
    for name, is_directory in sorted(entries.items()):
        if is_directory and not (path == "" and name in without):
            yield from find(top, (), f"{path}/{name}" if path else name)


def _git(top: Path, path: str) -> References:
    root = top / path
    files = {"HEAD": _read(root / "HEAD")}
    # Before packed-refs, because a reference moves from its own file into that one.
    for directory, _, names in os.walk(root / "refs"):
        for name in names:
            if not name.endswith(".lock"):
                file = Path(directory, name)
                files[str(file.relative_to(root))] = _read(file)
    files["packed-refs"] = _read(root / "packed-refs")
    return References(path, GIT, {name: text for name, text in files.items() if text is not None})


def _hg(top: Path, path: str) -> References:
    root = top / path
    files = {name: _read(root / name) for name in HG_FILES}
    count = changesets(root / CHANGELOG)
    return References(path, HG, {name: text for name, text in files.items() if text is not None}, count)


def _read(file: Path) -> str | None:
    try:
        return file.read_bytes().decode("latin-1")
    except FileNotFoundError:
        return None


def changesets(changelog: Path) -> int:
    return complete(changelog)[0]


def complete(revlog: Path) -> tuple[int, int]:
    """The number of complete entries in a Mercurial revlog, and their size in bytes."""
    try:
        with revlog.open("rb") as file:
            size = os.fstat(file.fileno()).st_size
            first = file.read(4)
            if len(first) < 4 or not struct.unpack(">I", first)[0] & INLINE:
                return size // ENTRY_BYTES, size // ENTRY_BYTES * ENTRY_BYTES
            count, end = 0, 0
            while end + ENTRY_BYTES <= size:
                file.seek(end + 8)
                after = end + ENTRY_BYTES + int(struct.unpack(">I", file.read(4))[0])
                if after > size:
                    break
                count, end = count + 1, after
            return count, end
    except FileNotFoundError:
        return 0, 0


# --- after a restore ----------------------------------------------------------------------------------------


class UnsoundError(Exception):
    """A restored repository is damaged."""


def reset(top: Path, wanted: References, since: float) -> None:
    """Resets a restored repository to these references. `since`: when they were read."""
    root = top / wanted.path
    if wanted.kind == GIT:
        _reset_git(root, wanted)
    else:
        _reset_hg(root, wanted, since)


def _write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        file = root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(text.encode("latin-1"))


def _reset_git(root: Path, wanted: References) -> None:
    owner = root.stat()
    shutil.rmtree(root / "refs", ignore_errors=True)
    for name in (*GIT_LOCKS, "packed-refs"):
        (root / name).unlink(missing_ok=True)
    for name in ("refs/heads", "refs/tags"):
        (root / name).mkdir(parents=True)
    _write(root, wanted.files)
    _chown(owner, root / "refs", *(root / name for name in wanted.files))


def _reset_hg(root: Path, wanted: References, since: float) -> None:
    owner = root.stat()
    for name in HG_LOCKS:
        (root / name).unlink(missing_ok=True)
    written = _written(root / ".hg/store", since)
    if written:
        for file in written:
            if file.suffix == ".i":
                os.truncate(file, complete(file)[1])  # the rest of an entry came too late for the backup
        _rebuild(root, wanted.changesets)
        _chown(owner, root / ".hg")
    for name in HG_FILES:
        (root / name).unlink(missing_ok=True)
    _write(root, wanted.files)
    _chown(owner, *(root / name for name in wanted.files))


def _written(store: Path, since: float) -> list[Path]:
    """Files that a push may have written during the backup. They may be ahead of or behind the changelog."""
    files = (Path(directory, name) for directory, _, names in os.walk(store) for name in names)
    # The filer sets this time, and its clock may differ.
    return [
        file for file in files if file.lstat().st_mtime >= since - CLOCK_SECONDS or file.name == "journal"
    ]


def _rebuild(root: Path, count: int) -> None:
    """Copies the first changesets into a new repository, which takes the old one's place."""
    new, bundle = root / ".hg.new", root / ".hg.bundle"
    shutil.rmtree(new, ignore_errors=True)
    run(["hg", "init", str(new)])
    if count:
        arguments = ["bundle", "--base=null", f"--rev=heads(0:{count - 1})", "--type=none-v2", str(bundle)]
        run(["hg", "-R", str(root), *arguments])
        run(["hg", "-R", str(new), "unbundle", str(bundle)])
    bundle.unlink(missing_ok=True)
    for name in ("store", "requires", "00changelog.i"):
        old = root / ".hg" / name
        if old.is_dir():
            shutil.rmtree(old)
        else:
            old.unlink(missing_ok=True)
        if (new / ".hg" / name).exists():
            (new / ".hg" / name).rename(old)
    shutil.rmtree(root / ".hg/cache", ignore_errors=True)  # of the old store
    shutil.rmtree(new)


def _chown(owner: os.stat_result, *paths: Path) -> None:
    """Recursively changes the owner of the paths to the repository's owner."""
    if os.geteuid():
        return
    for path in paths:
        os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)
        for directory, directories, names in os.walk(path):
            for name in (*directories, *names):
                os.chown(Path(directory, name), owner.st_uid, owner.st_gid, follow_symlinks=False)


def check(top: Path, repository: References) -> None:
    """Raises UnsoundError if something is missing that the references need."""
    root = str(top / repository.path)
    if repository.kind == GIT:
        run(["git", "--git-dir", root, "fsck", "--connectivity-only", "--no-dangling", "--no-progress"])
    else:
        run(["hg", "-R", root, "verify", "--quiet"])


def run(arguments: list[str]) -> None:
    environment = {
        "PATH": "/usr/bin:/bin",
        "LANG": "C.UTF-8",
        "HOME": "/nonexistent",
        # The repository belongs to another user.
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": "safe.directory",
        "GIT_CONFIG_VALUE_0": "*",
        "GIT_CONFIG_NOSYSTEM": "1",
        "HGPLAIN": "1",
        "HGRCPATH": "",
        "HGRCSKIPREPO": "1",
    }
    result = capture(arguments, env=environment, errors="replace")
    if result.returncode:
        lines = (
            result.stderr.strip() or result.stdout.strip() or f"exit code {result.returncode}"
        ).splitlines()
        raise UnsoundError(lines[0][:300])
