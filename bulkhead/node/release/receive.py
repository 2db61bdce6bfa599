"""Installs a release from its layers, or from the one archive of Bulkhead 0.5.0 and earlier."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Collection, Iterator, Mapping

from bulkhead.node import files
from bulkhead.node.disks.budget import deploy_reserve_bytes
from bulkhead.node.errors import Refusal
from bulkhead.node.layers import Stream, frames
from bulkhead.node.platforms import this_platform
from bulkhead.node.release import layers, links, marks, settings, static
from bulkhead.node.release.host import ApplicationHost

INTERPRETER = "/usr/bin/python3"
# Root writes these in a release, and trusts them.
RESERVED = frozenset(("etc", ".etc.new", marks.STALE, settings.RECORD, settings.STAGED))


@contextlib.contextmanager
def incoming(node: ApplicationHost) -> Iterator[pathlib.Path]:
    """An empty directory beside the releases. The caller holds the lock."""
    for leftover in node.releases.glob(".incoming*"):
        shutil.rmtree(leftover)
    directory = node.releases / ".incoming"
    directory.mkdir(mode=0o700)
    try:
        yield directory
    finally:
        shutil.rmtree(directory)


def require_space(node: ApplicationHost, release: str, needed: int) -> None:
    free, reserve = shutil.disk_usage(node.releases).free, deploy_reserve_bytes(node.releases)
    if needed and free < needed + reserve:
        raise Refusal(
            f"release {release} needs {needed / 1e6:.0f} MB in {node.directory}, which has "
            f"{free / 1e6:.0f} MB free and keeps {reserve / 1e6:.0f} MB in reserve. "
            "Free some space (docs/hosts.md#disk-space)"
        )


def read_layers(node: ApplicationHost, wanted: Collection[str], stream: Stream) -> Iterator[str]:
    """Adds the stream's layers to this host, and yields their names. They outlast an interruption."""
    with incoming(node) as directory:
        for name in frames(stream, directory / "archive"):
            if name not in wanted:
                raise Refusal(f"layer {name!r} is not part of the release")
            layers.add(node, name, directory / "archive")
            yield name


def from_layers(node: ApplicationHost, release: str, sha256: str, sizes: Mapping[str, int]) -> list[str]:
    """Installs the release if this host has all of its layers. Returns the missing ones."""
    if not layers.missing(node, sizes):
        with incoming(node) as directory:
            if layers.link(node, list(sizes), directory / release):
                if reserved := sorted(RESERVED.intersection(os.listdir(directory / release))):
                    raise Refusal(f"the archive's entry {reserved[0]!r} is reserved; build the release again")
                _install(node, directory / release, sha256, sizes)
    return layers.missing(node, sizes)


def from_archive(node: ApplicationHost, release: str, sha256: str, archive: pathlib.Path) -> None:
    """`archive` is in the directory of incoming(). The caller has verified its digest."""
    where = archive.with_name("unpacked")
    where.mkdir()
    layers.extract(archive, where)
    tree, contents = where / release, os.listdir(where)
    if contents != [release] or tree.is_symlink() or not tree.is_dir():
        names = ", ".join(contents) or "nothing"
        raise Refusal(f"the archive contains {names} instead of only {release}/; build it again")
    _install(node, tree, sha256, {})


def _install(node: ApplicationHost, tree: pathlib.Path, sha256: str, sizes: Mapping[str, int]) -> None:
    release = tree.name
    require_inside(tree.parent, release)
    require_for_this_host(node, release, tree)
    static.require(node, release, tree)
    links.create(node, tree)
    files.replace(tree / layers.INDEX, json.dumps(sizes))
    files.replace(tree / "received.json", json.dumps({"sha256": sha256, "received": time.time()}))
    subprocess.run(["sync", "--file-system", tree], check=True)
    if (node.releases / release).exists():  # from another build, or partly removed
        (node.releases / release / "received.json").unlink(missing_ok=True)
        shutil.rmtree(node.releases / release)
    os.rename(tree, node.releases / release)
    static.collect(node)


def require_inside(top: pathlib.Path, folder: str) -> None:
    """Allows only files, directories, and links into the release or to the system's Python."""
    release = folder.partition("/")[0]
    with os.scandir(f"{top}/{folder}") as entries:
        for entry in entries:
            name = f"{folder}/{entry.name}"
            if entry.is_symlink():
                target = os.readlink(entry.path)
                if target != INTERPRETER and not stays_inside(top, folder, target):
                    raise Refusal(f"the archive's link {name!r} points to {target!r}, outside of {release}/")
                # Root writes its own files there, and would follow the link.
                if folder == release:
                    raise Refusal(f"the archive's entry {name!r} is a link; build the release again")
            elif entry.is_dir():
                require_inside(top, name)
            elif not entry.is_file():
                raise Refusal(f"the archive's entry {name!r} is not a file, directory or symbolic link")


def stays_inside(top: pathlib.Path, folder: str, target: str) -> bool:
    """Whether a link in `folder` points into its release, also after the release is moved."""
    path = folder
    for part in target.split("/"):
        # After another link, `..` is the parent of that link's target.
        if part == ".." and os.path.islink(top / path):
            return False
        path = os.path.normpath(f"{path}/{part}")
    return not os.path.isabs(target) and path.partition("/")[0] == folder.partition("/")[0]


def require_for_this_host(node: ApplicationHost, release: str, tree: pathlib.Path) -> None:
    try:
        manifest = json.loads((tree / "release.json").read_text())
    except FileNotFoundError:
        raise Refusal(f"{release} contains no release.json: it is not a release") from None
    if manifest["id"] != release or manifest["application"] != node.application:
        raise Refusal(
            f"the archive is release {manifest['id']} of {manifest['application']}, not {release} "
            f"of {node.application}"
        )
    for field, actual in this_platform().items():
        if manifest[field] != actual:
            raise Refusal(
                f"release {release} was built for {manifest[field]}, but this host is {actual} ({field}): "
                "use a builder with the same platform as the hosts"
            )
