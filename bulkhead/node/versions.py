"""The versions of bulkhead/node on a host: one directory for each, named by its digest (ADR 54).

This file also unpacks a host's first version, so it imports nothing else of Bulkhead. Run as a script, it
prints the digest of the files around it.
"""

from __future__ import annotations

import base64
import compileall
import contextlib
import fcntl
import hashlib
import json
import os
import shutil
import stat
import tempfile
import time
import zlib
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

LAUNCHERS = Path("/usr/local/lib/bulkhead")
VERSIONS = LAUNCHERS / "versions"
INSTALLED = LAUNCHERS / "installed"  # a link to the version that the launchers load
VOLATILE = Path("/run/bulkhead-versions")  # if the host was never converged, or its disk is full or read-only
UNUSED_SECONDS = 86400  # a process that has just resolved INSTALLED does not have its lock yet
FILE_MODE = 0o644
WRITERS = 16  # concurrent writes share a commit of the file system's journal

Files = Mapping[str, str]  # the text of each file, by relative path


def serialize(files: Files) -> bytes:
    return json.dumps(files, sort_keys=True).encode()


def digest_of(files: Files) -> str:
    """Covers the uncompressed archive, because zlib's output depends on its build."""
    return hashlib.sha256(serialize(files)).hexdigest()[:16]


def pack(files: Files) -> str:
    return base64.b64encode(zlib.compress(serialize(files))).decode()


def unpack(digest: str, archive: str) -> Files:
    files: Files = json.loads(zlib.decompress(base64.b64decode(archive)))
    if digest_of(files) != digest:
        raise SystemExit(f"the archive does not have the digest {digest}")
    return files


def store(digest: str, archive: str) -> None:
    """Unpacks a version for the controller's commands, and prints its directory."""
    files = unpack(digest, archive)
    try:
        print(_create(VERSIONS / digest, files))
    except OSError:
        print(_create(VOLATILE / digest, files))


def install(digest: str, archive: str) -> None:
    """Unpacks or repairs a version, makes the launchers load it, and removes unused ones."""
    files = unpack(digest, archive)
    os.umask(0o022)
    LAUNCHERS.mkdir(parents=True, exist_ok=True)
    directory = _create(VERSIONS / digest, files)
    with _exclusive(VERSIONS):
        _write(directory, files)
        compileall.compile_dir(directory, quiet=2)  # other users cannot write bytecode here
        with contextlib.suppress(FileNotFoundError):
            os.utime(INSTALLED)  # the previous version was in use until now
        link = INSTALLED.with_name(".installed.new")
        link.unlink(missing_ok=True)
        link.symlink_to(directory.relative_to(LAUNCHERS))
        link.replace(INSTALLED)
        _sync(LAUNCHERS)
        for other in {*VERSIONS.glob("*"), *VOLATILE.glob("*")} - {directory}:
            _remove_if_unused(other)


def read(directory: Path) -> Files:
    """The files of a version. One with the wrong owner or mode has no valid text."""
    files = {}
    for path in directory.rglob("*.py"):
        status = path.lstat()
        is_intact = (status.st_uid, status.st_mode) == (os.geteuid(), stat.S_IFREG | FILE_MODE)
        text = path.read_text("utf-8", "replace") if is_intact else "\0"
        files[str(path.relative_to(directory))] = text
    return files


def _create(directory: Path, files: Files) -> Path:
    """The directory appears complete or not at all, even after a power failure."""
    os.umask(0o022)
    if directory.is_dir():
        return directory
    directory.parent.mkdir(exist_ok=True)
    new = Path(tempfile.mkdtemp(prefix="new-", dir=directory.parent))
    try:
        _write(new, files)
        new.chmod(0o755)
        new.rename(directory)
        _sync(directory.parent)
    except OSError:
        shutil.rmtree(new, ignore_errors=True)
        if not directory.is_dir():  # otherwise another command was faster
            raise
    return directory


def _write(directory: Path, files: Files) -> None:
    """Writes the files that differ, and removes others."""
    present = read(directory)

    def write(name: str) -> None:
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        new = path.with_suffix(".new")
        new.write_text(files[name], "utf-8")
        _sync(new)
        new.replace(path)

    with ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, [name for name in files if present.get(name) != files[name]]))
    for name in present.keys() - files.keys():
        (directory / name).unlink()


def _sync(path: Path) -> None:
    with _opened(path) as descriptor:
        os.fsync(descriptor)


def _remove_if_unused(directory: Path) -> None:
    """Every process that has loaded a version holds a shared lock on it (cluster/archive.py)."""
    with contextlib.suppress(OSError), _opened(directory) as descriptor:
        if time.time() - directory.stat().st_mtime > UNUSED_SECONDS:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            shutil.rmtree(directory.rename(directory.with_name(f"old-{directory.name}")))


@contextlib.contextmanager
def _exclusive(directory: Path) -> Iterator[None]:
    with _opened(directory.with_suffix(".lock"), os.O_CREAT) as descriptor:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield


@contextlib.contextmanager
def _opened(path: Path, flags: int = 0) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY | flags, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


if __name__ == "__main__":
    print(digest_of(read(Path(__file__).parents[2])))
