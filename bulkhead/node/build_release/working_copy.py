"""Installed packages that move from one build to the next, so that a build installs and copies none of them.

Build commands may change any file, so they never get a cache itself or hard links into it. A working copy is
used again only if every file still has its content.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import shutil
import stat
import tempfile
from collections.abc import Iterable
from pathlib import Path

from bulkhead.node.build_release.steps import say
from bulkhead.node.layers import digest, walk

PREFIX = ".packages-"  # beside the tree, because a rename cannot leave its mount


def stamp(status: os.stat_result) -> list[int]:
    """The mode, and for a file all that changes with its content."""
    if stat.S_ISDIR(status.st_mode):
        return [status.st_mode]
    return [status.st_mode, status.st_size, status.st_ino, status.st_ctime_ns]  # no program can set ctime


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


class WorkingCopy:
    def __init__(self, tree: Path, name: str) -> None:
        self._tree = tree
        self.kept = tree.parent / f"{PREFIX}{name}"  # its place between builds
        self._key = ""
        # All paths are relative to the tree.
        self._directories: list[str] = []
        self._stamps: dict[str, list[int]] = {}
        self._digests: dict[str, str] = {}
        self._located: list[str] = []  # files that contain the tree's path

    def record(self, key: str, directories: Iterable[Path], located: Iterable[Path] = ()) -> None:
        """Notes directories that were just installed. `key` stands for all that decided their content."""
        relative = [str(directory.relative_to(self._tree)) for directory in directories]
        self._stamps = {
            path: stamp(status) for directory in relative for path, status in walk(self._tree, directory)
        }
        files = (path for path, values in self._stamps.items() if stat.S_ISREG(values[0]))
        self._digests = {path: digest(f"{self._tree}/{path}") for path in files}
        self._located = [str(file.relative_to(self._tree)) for file in located]
        self._key, self._directories = key, relative

    def take(self, key: str) -> bool:
        """Moves the last build's directories into the tree, if they have this key and are intact."""
        moved: list[str] = []
        with tempfile.TemporaryDirectory(prefix=PREFIX, dir=self._tree) as taken:
            with contextlib.suppress(OSError, ValueError):
                self.kept.rename(taken)  # of two builds, only one succeeds
                index = json.loads(Path(taken, "index.json").read_text())
                self._key, last_tree, directories, self._stamps, self._digests, self._located = index
                if self._key == key:
                    for number, directory in enumerate(directories):
                        Path(taken, str(number)).rename(self._tree / directory)
                        moved.append(directory)
                    if self._restore(moved):
                        self._relocate(last_tree)
                        self._directories = moved
                        say(f"packages: {', '.join(moved)} unchanged since the last build")
                        return True
            for directory in moved:
                _remove(self._tree / directory)
        self._stamps, self._digests = {}, {}
        return False

    def _restore(self, directories: Iterable[str]) -> bool:
        """Removes what the last build added. Returns False if it changed or removed anything."""
        if any((self._tree / directory).is_symlink() for directory in directories):
            return False
        now = {path: stamp(status) for top in directories for path, status in walk(self._tree, top)}
        for path, recorded in self._stamps.items():
            # Bytecode may be written again with the same content.
            if now.get(path) != recorded and not (
                now.get(path, [])[:2] == recorded[:2]
                and path in self._digests
                and digest(f"{self._tree}/{path}") == self._digests[path]
            ):
                return False
        for path in now.keys() - self._stamps.keys():
            _remove(self._tree / path)
        self._stamps = {path: now[path] for path in self._stamps}
        return True

    def _relocate(self, last_tree: str) -> None:
        """Release IDs have one length, so this is safe in binary files too."""
        for path in self._located:
            file = self._tree / path
            content = file.read_bytes().replace(os.fsencode(last_tree), bytes(self._tree))
            file.unlink()  # it may be a hard link
            file.write_bytes(content)
            file.chmod(stat.S_IMODE(self._stamps[path][0]))
            self._stamps[path], self._digests[path] = stamp(file.stat()), hashlib.sha256(content).hexdigest()

    def digest(self, path: str, status: os.stat_result) -> str | None:
        """The digest of one of its files, unless the build has touched it."""
        return self._digests.get(path) if self._stamps.get(path) == stamp(status) else None

    def keep(self) -> None:
        """Moves the directories out of the tree for the next build, in place of any older copy."""
        directories, self._directories = self._directories, []
        if not directories:
            return
        index = [self._key, str(self._tree), directories, self._stamps, self._digests, self._located]
        # After an error, the next build installs the packages again.
        with contextlib.suppress(OSError), tempfile.TemporaryDirectory(prefix=PREFIX, dir=self._tree) as top:
            leaving = Path(top, "new")
            leaving.mkdir()
            for number, directory in enumerate(directories):
                (self._tree / directory).rename(leaving / str(number))
            (leaving / "index.json").write_text(json.dumps(index))
            with contextlib.suppress(FileNotFoundError):
                self.kept.rename(Path(top, "older"))
            leaving.rename(self.kept)


class WorkingCopies:
    """Those of one build."""

    def __init__(self, tree: Path) -> None:
        self._tree = tree
        self._copies: dict[Path, WorkingCopy] = {}

    def of(self, directory: Path) -> WorkingCopy:
        name = hashlib.sha256(bytes(directory.relative_to(self._tree))).hexdigest()[:12]
        return self._copies.setdefault(directory, WorkingCopy(self._tree, name))

    def digest(self, path: str, status: os.stat_result) -> str | None:
        return next(filter(None, (copy.digest(path, status) for copy in self._copies.values())), None)

    def keep(self) -> None:
        for copy in self._copies.values():
            copy.keep()

    def remove_others(self) -> None:
        """Removes the copies that this build had no use for, such as that of a former front end."""
        for other in set(self._tree.parent.glob(f"{PREFIX}*")) - {
            copy.kept for copy in self._copies.values()
        }:
            shutil.rmtree(other, ignore_errors=True)
