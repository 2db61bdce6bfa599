"""Packs a release: one tar stream in two Zstandard frames.

The first frame, the head, has everything but the files of unchanged packages, and the list of those files. A
host that has them needs only the head (node/release/packages.py). Together, the frames are a plain .tar.zst.
"""

from __future__ import annotations

import json
import os
import stat
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.build_release.steps import say
from bulkhead.node.build_release.working_copy import WorkingCopy, digest, walk

# A fixed date, for tools that write dates (SOURCE_DATE_EPOCH).
EPOCH = "1577836800"
PACKAGES = "packages.json"
TAR = (
    f"tar --create --mtime=@{EPOCH} --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --format=gnu "
    '--directory="$1" --no-recursion --null --files-from=-'
)
# Every build compresses all packages. Level 6 takes nearly three times as long, and saves 6 %.
COMPRESS = 'zstd --quiet -3 -T0 >>"$2"'
# Without the two empty blocks that end a tar stream.
PACK_HEAD = f"{TAR} --blocking-factor=1 | head --bytes=-1024 | {COMPRESS}"
PACK_REST = f"{TAR} | {COMPRESS}"


def pack(tree: Path, copy: WorkingCopy, archive: Path, environment: Mapping[str, str]) -> dict[str, Any]:
    """Returns the archive's sizes and digests."""
    say(f"archive: {archive}")
    (tree / PACKAGES).touch()
    entries = dict(walk(tree))
    sizes = {path: status.st_size for path, status in entries.items() if stat.S_ISREG(status.st_mode)}
    shared = copy.unchanged(entries)
    shared |= {path: digest(tree / path) for path in sizes if path.startswith("python/")}
    index = {path: [sizes[path], bool(entries[path].st_mode & 0o111), shared[path]] for path in shared}
    sizes[PACKAGES] = (tree / PACKAGES).write_text(json.dumps(index, sort_keys=True))

    def append(script: str, paths: Iterable[str]) -> None:
        names = b"".join(os.fsencode(f"{tree.name}/{path}") + b"\0" for path in paths)
        command = ["bash", "-o", "pipefail", "-c", script, "pack", str(tree.parent), str(archive)]
        subprocess.run(command, input=names, env=environment, check=True)

    archive.unlink(missing_ok=True)
    append(PACK_HEAD, ["", *(path for path in entries if path not in shared)])
    head = {"head_bytes": archive.stat().st_size, "head_sha256": digest(archive)}
    append(PACK_REST, (path for path in entries if path in shared))
    return {
        **head,
        "packages": digest(tree / PACKAGES),
        "sha256": digest(archive),
        "bytes": archive.stat().st_size,
        "unpacked_bytes": sum(sizes.values()),
        "archive": str(archive),
    }
