"""The unpacked layers on this host. A release consists of hard links to their files.

Each release is a complete tree, so removing a release or a layer affects no other. The application can write
to none of them.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import stat
from collections.abc import Iterable, Sequence

from bulkhead.node import layers
from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture
from bulkhead.node.release.host import ApplicationHost

DIRECTORY = ".layers"  # beside the releases, because a hard link cannot leave its mount
INDEX = "layers.json"  # in a release: the unpacked size of each layer, by name
NAME = re.compile(r"[0-9a-f]{64}")

Contents = list[tuple[str, os.stat_result]]


def directory_of(node: ApplicationHost, name: str) -> pathlib.Path:
    if not NAME.fullmatch(name):
        raise Refusal(f"{name!r} is not the name of a layer (64 hexadecimal digits)")
    return node.releases / DIRECTORY / name


def files_of(node: ApplicationHost, name: str) -> pathlib.Path:
    return directory_of(node, name) / "files"


def of_release(node: ApplicationHost, release: str) -> dict[str, int]:
    """Empty for a release that was stored as one archive."""
    with contextlib.suppress(FileNotFoundError):
        return dict(json.loads((node.releases / release / INDEX).read_text()))
    return {}


def missing(node: ApplicationHost, names: Iterable[str]) -> list[str]:
    return [name for name in names if not directory_of(node, name).exists()]


def add(node: ApplicationHost, name: str, archive: pathlib.Path) -> None:
    """Unpacks a layer, and keeps it if its content matches its name."""
    target, scratch = directory_of(node, name), archive.with_name("layer")
    (scratch / "files").mkdir(parents=True)
    try:
        extract(archive, scratch / "files")
        if layers.name_of(layers.entries(scratch / "files")) != name:
            raise Refusal(f"layer {name} has other content: it was corrupted or replaced in transit")
        (scratch / "stamp").write_text(_stamp(list(layers.walk(scratch / "files"))))
        target.parent.mkdir(mode=0o700, exist_ok=True)
        shutil.rmtree(target, ignore_errors=True)
        scratch.rename(target)
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def extract(archive: pathlib.Path, where: pathlib.Path) -> None:
    """GNU tar takes a quarter of the time of Python's. It changes no file or mode outside of `where`."""
    tar = ["tar", "--extract", "--zstd", "--no-same-owner", "--no-same-permissions"]
    result = capture([*tar, f"--directory={where}", f"--file={archive}"], umask=0o022)
    if result.returncode:
        raise Refusal(f"an archive cannot be unpacked: {'; '.join(result.stderr.strip().splitlines()[:2])}")


def _stamp(contents: Contents) -> str:
    files = [
        (
            path,
            status.st_mode,
            *((status.st_size, status.st_mtime_ns) if stat.S_ISREG(status.st_mode) else ()),
        )
        for path, status in contents
    ]
    return hashlib.sha256(json.dumps(files).encode()).hexdigest()


def intact(node: ApplicationHost, name: str) -> Contents | None:
    """The layer's contents. Removes a layer that was modified: an emergency edit on this host must end with
    the next deploy."""
    directory = directory_of(node, name)
    with contextlib.suppress(FileNotFoundError, UnicodeError):
        contents = list(layers.walk(directory / "files"))
        if _stamp(contents) == (directory / "stamp").read_text():
            return contents
    shutil.rmtree(directory, ignore_errors=True)
    return None


def link(node: ApplicationHost, names: Sequence[str], tree: pathlib.Path) -> bool:
    """Creates the tree from the layers. Returns False if some are missing."""
    contents = {str(files_of(node, name)): intact(node, name) for name in names}
    if None in contents.values():
        return False
    members = [(source, *member) for source, layer in contents.items() for member in layer or ()]
    os.umask(0o022)
    tree.mkdir()
    try:
        # All directories first: no path can then lead through another layer's symbolic link.
        for path in sorted({path for _, path, status in members if stat.S_ISDIR(status.st_mode)}):
            os.mkdir(f"{tree}/{path}")
        for source, path, status in members:
            if not stat.S_ISDIR(status.st_mode):
                os.link(f"{source}/{path}", f"{tree}/{path}", follow_symlinks=False)
    except FileExistsError:
        raise Refusal(f"two layers contain {path!r}; build the release again") from None
    return True


def unused(node: ApplicationHost) -> list[pathlib.Path]:
    """The layers of no installed release."""
    used = {name for release in node.installed() for name in of_release(node, release)}
    return [layer for layer in node.releases.glob(f"{DIRECTORY}/*") if layer.name not in used]
