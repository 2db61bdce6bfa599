"""Shares the files of unchanged packages between releases, as hard links.

Each release is a complete tree, so removing one affects no other. The application can write to none.
"""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import stat

from bulkhead.node.errors import Refusal
from bulkhead.node.release.host import ApplicationHost

INDEX = "packages.json"  # path: size, whether it is executable, sha256 (build_release/archive.py)
NEEDS_FULL_ARCHIVE = "it needs the full archive"  # the controller then sends it


def identity(tree: pathlib.Path) -> str:
    """The digest of a release's packages. Empty for a release from an older builder."""
    index = tree / INDEX
    return hashlib.sha256(index.read_bytes()).hexdigest() if index.is_file() else ""


def link(node: ApplicationHost, tree: pathlib.Path) -> None:
    """Completes the tree from the newest release that has the same packages."""
    wanted = identity(tree)
    donors = [name for name in node.installed() if wanted and node.require(name).get("packages") == wanted]
    if not donors:
        raise Refusal(f"no release on this host has the same packages; {NEEDS_FULL_ARCHIVE}")
    donor = node.releases / max(donors, key=node.received)
    index = json.loads((tree / INDEX).read_text())
    directories = {top for top, _, _ in os.walk(tree)}  # without links, which could lead out of the tree
    unpacked_at = (tree / INDEX).stat().st_mtime  # all files of an archive have the same date
    for path, (size, is_executable, _) in index.items():
        source, target = f"{donor}/{path}", f"{tree}/{path}"
        if os.path.dirname(target) not in directories:
            raise Refusal(f"the archive's package file {path!r} is not in one of its directories")
        try:
            status = os.lstat(source)
            mode = stat.S_IFREG | (0o755 if is_executable else 0o644)
            # An emergency edit on this host must end with the next deploy.
            if (status.st_mode, status.st_size, status.st_mtime) != (mode, size, unpacked_at):
                raise Refusal(f"{source} was modified on this host; {NEEDS_FULL_ARCHIVE}")
            os.link(source, target, follow_symlinks=False)
        except OSError as error:
            raise Refusal(f"{source} cannot be linked ({error.strerror}); {NEEDS_FULL_ARCHIVE}") from None
