"""Divides a tree into layers: groups of files, named by a digest of their content (ADR 42).

A change to the tree renames only the layers of the changed files, so only those are packed and sent. In a
stream, a frame is a line of JSON, followed by as many bytes as its field `bytes` says.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import shutil
import stat
import subprocess
import tempfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO, NamedTuple

from bulkhead.node.errors import Refusal

Stream = IO[bytes] | io.BufferedIOBase

EPOCH = "1577836800"  # the date of all files
LAYER_BYTES = 1_000_000  # on average, unpacked. Smaller layers compress worse, and each costs two processes
BLOCK_BYTES = 4096  # the least that a file counts
CHUNK_BYTES = 1 << 20
TEMPORARY = "/var/tmp"  # noqa: S108 - Debian's /tmp is in memory
TAR = (
    *("tar", "--create", "--zstd", "--format=gnu", f"--mtime=@{EPOCH}", "--mode=u=rwX,go=rX", "--owner=0"),
    *("--group=0", "--numeric-owner", "--hard-dereference", "--no-recursion", "--null"),
)


class Entry(NamedTuple):
    path: str
    kind: str  # f: file, x: executable file, l: symbolic link, d: empty directory
    size: int
    content: str  # a file's SHA-256, or a link's target


def walk(tree: Path, directory: str = "") -> Iterator[tuple[str, os.stat_result]]:
    """Everything below the directory, with paths relative to `tree`. Does not follow links."""
    with os.scandir(f"{tree}/{directory}") as children:
        for child in sorted(children, key=lambda child: child.name):
            path = f"{directory}/{child.name}" if directory else child.name
            status = child.stat(follow_symlinks=False)
            yield path, status
            if stat.S_ISDIR(status.st_mode):
                yield from walk(tree, path)


def digest(path: str | Path) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def entries(tree: Path, known: Callable[[str, os.stat_result], str | None] = lambda *_: None) -> list[Entry]:
    """`known` returns a file's digest, if it need not be read for that."""
    statuses = dict(walk(tree))
    parents = {path.rpartition("/")[0] for path in statuses}
    result = []
    for path, status in statuses.items():
        if stat.S_ISREG(status.st_mode):
            kind = "x" if status.st_mode & 0o111 else "f"
            result.append(Entry(path, kind, status.st_size, known(path, status) or digest(f"{tree}/{path}")))
        elif stat.S_ISLNK(status.st_mode):
            result.append(Entry(path, "l", 0, os.readlink(f"{tree}/{path}")))
        elif not stat.S_ISDIR(status.st_mode):
            raise Refusal(f"{path!r} is not a file, directory or symbolic link")
        elif path not in parents:
            result.append(Entry(path, "d", 0, ""))
    return result


def split(tree: Iterable[Entry], depth: int = 2) -> list[list[Entry]]:
    """Whether a layer ends at a file depends only on that file, so a change moves no other boundary.
    Directories down to `depth` share no layer, because some change in every release and most never do."""
    layers: list[list[Entry]] = []
    open_area = None
    for area, entry in sorted((entry.path.split("/")[:-1][:depth], entry) for entry in tree):
        if area != open_area or entry.size >= LAYER_BYTES:
            layers.append([])
        layers[-1].append(entry)
        is_last = zlib.crc32(os.fsencode(entry.path)) % LAYER_BYTES < max(entry.size, BLOCK_BYTES)
        open_area = None if is_last else area
    return layers


def name_of(layer: Iterable[Entry]) -> str:
    """Hosts verify stored releases with this and identity(), so neither may change."""
    return hashlib.sha256(json.dumps(sorted(layer)).encode()).hexdigest()


def identity(names: Iterable[str]) -> str:
    """The SHA-256 of a release with these layers."""
    return hashlib.sha256(" ".join(sorted(names)).encode()).hexdigest()


def send(tree: Path, name: str, paths: Sequence[str], stream: Stream) -> None:
    """Packs a layer, and writes it as a frame."""
    with tempfile.TemporaryFile(dir=TEMPORARY) as archive:
        result = subprocess.run(
            [*TAR, f"--directory={tree}", "--files-from=-"],
            input=b"".join(os.fsencode(path) + b"\0" for path in paths),
            stdout=archive,
            stderr=subprocess.PIPE,
            check=False,
        )
        if result.returncode:
            raise OSError(f"a layer cannot be packed: {result.stderr.decode(errors='replace').strip()}")
        archive.seek(0)
        sha256 = hashlib.file_digest(archive, "sha256").hexdigest()
        stream.write(header(name, archive.tell(), sha256=sha256))
        archive.seek(0)
        shutil.copyfileobj(archive, stream, CHUNK_BYTES)
    stream.flush()


def header(name: str, size: int, **more: str) -> bytes:
    return json.dumps({"layer": name, "bytes": size, **more}).encode() + b"\n"


def frames(stream: Stream, file: Path) -> Iterator[str]:
    """Copies the content of each frame to the file, and yields the name of its layer."""
    try:
        while line := stream.readline(CHUNK_BYTES):
            try:
                frame = json.loads(line)
                name, left = str(frame["layer"]), int(frame["bytes"])
            except (KeyError, TypeError, ValueError):
                raise Refusal(f"expected a layer, but got: {line[:200].decode(errors='replace')}") from None
            with file.open("wb") as copy:
                while left > 0:
                    if not (chunk := stream.read(min(left, CHUNK_BYTES))):
                        raise Refusal("the transfer was interrupted")
                    left -= copy.write(chunk)
            yield name
    finally:
        file.unlink(missing_ok=True)
