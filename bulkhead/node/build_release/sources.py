"""The builder's cache of the source, in layers. Each is a gzipped tar file, named by the tar file's SHA-256.

Build commands can write to the cache, so every use verifies it.
"""

from __future__ import annotations

import contextlib
import gzip
import hashlib
import os
import subprocess
import time
import zlib
from collections.abc import Collection, Sequence
from pathlib import Path

from bulkhead.node.errors import Refusal
from bulkhead.node.layers import Stream, frames

KEPT_SECONDS = 24 * 3600  # for layers that the latest source does not have


def _cache() -> Path:
    cache = Path.home() / "sources"
    cache.mkdir(mode=0o700, exist_ok=True)
    return cache


def _read(file: Path) -> bytes | None:
    with contextlib.suppress(FileNotFoundError, EOFError, gzip.BadGzipFile, zlib.error):
        tar = gzip.decompress(file.read_bytes())
        if hashlib.sha256(tar).hexdigest() == file.name:
            os.utime(file)
            return tar
    return None


def missing(names: Sequence[str]) -> list[str]:
    """Also removes the layers that have expired."""
    cache = _cache()
    result = [name for name in names if _read(cache / name) is None]
    for file in cache.iterdir():
        with contextlib.suppress(FileNotFoundError):  # another build has moved it
            if file.stat().st_mtime < time.time() - KEPT_SECONDS:
                file.unlink()
    return result


def add(names: Collection[str], stream: Stream) -> None:
    part = _cache() / f".{os.getpid()}.part"
    for name in frames(stream, part):
        if name in names:
            part.replace(part.with_name(name))


def extract(names: Sequence[str], target: Path) -> None:
    target.mkdir()
    if not names:
        return
    command = ["tar", "--extract", "--ignore-zeros", "--no-same-owner", f"--directory={target}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as tar:
        assert tar.stdin is not None
        for name in names:
            if (content := _read(_cache() / name)) is None:
                raise Refusal("a part of the source was lost or changed on the builder. Deploy again.")
            tar.stdin.write(content)
    if tar.returncode:
        raise subprocess.CalledProcessError(tar.returncode, command)
