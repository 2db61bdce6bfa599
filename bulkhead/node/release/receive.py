"""Checks and unpacks a release's archive."""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import time

from bulkhead.node.errors import Refusal
from bulkhead.node.instance import command_line
from bulkhead.node.platforms import this_platform
from bulkhead.node.processes import capture
from bulkhead.node.release import links, packages, static
from bulkhead.node.release.host import ApplicationHost, running

INTERPRETER = "/usr/bin/python3"


def receive(node: ApplicationHost, release: str, sha256: str, archive: str, head_sha256: str = "") -> None:
    """With `head_sha256`, the file is only the head of the archive, and this host has the packages."""
    record = node.record(release)
    if record:
        if record["sha256"] == sha256:
            links.make(node, node.releases / release)
            static.collect(node)  # if the first run was interrupted
            print("unchanged")
            return
        if release in {node.current, node.previous} | {used for _, used in running(node)}:
            raise Refusal(
                f"release {release} is in use here and came from another archive: sha256 {record['sha256']}, "
                f"now offered {sha256}; deploy the archive of the first digest, or another release before it"
            )
    actual, expected = digest(archive), head_sha256 or sha256
    if actual != expected:
        raise Refusal(
            f"{archive} has sha256 {actual}, expected {expected}: it was corrupted or replaced in transit; "
            f"remove it from the release store and run: {command_line('deploy')}"
        )
    install(node, release, sha256, archive, is_head=bool(head_sha256))
    pathlib.Path(archive).unlink()
    print("received")


def install(node: ApplicationHost, release: str, sha256: str, archive: str, *, is_head: bool = False) -> None:
    """Unpacks an archive whose digest the caller has verified."""
    for leftover in node.releases.glob(".incoming-*"):
        shutil.rmtree(leftover)
    incoming = node.releases / f".incoming-{release}"
    incoming.mkdir(mode=0o700)
    try:
        unpack(archive, release, incoming)
        tree = incoming / release
        require_for_this_host(node, release, tree, archive)
        if is_head:
            packages.link(node, tree)
        static.require(node, release, tree)
        links.make(node, tree)
        received = {"sha256": sha256, "received": time.time(), "packages": packages.identity(tree)}
        (tree / "received.json").write_text(json.dumps(received))
        subprocess.run(["sync", "--file-system", tree], check=True)
        if (node.releases / release).exists():  # from another archive, or partly removed
            shutil.rmtree(node.releases / release)
        os.rename(tree, node.releases / release)
    finally:
        shutil.rmtree(incoming)
    static.collect(node)


def digest(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def unpack(archive: str, release: str, where: pathlib.Path) -> None:
    """GNU tar takes a quarter of the time of Python's. It changes no file or mode outside of `where`, and
    require_inside() checks the result."""
    tar = ["tar", "--extract", "--zstd", "--no-same-owner", "--no-same-permissions"]
    result = capture([*tar, f"--directory={where}", f"--file={archive}"], umask=0o022)
    if result.returncode:
        reason = "; ".join(result.stderr.strip().splitlines()[:2])
        raise Refusal(f"the archive {archive} cannot be unpacked: {reason}")
    tree = os.path.join(where, release)
    contents = os.listdir(where)
    if contents != [release] or os.path.islink(tree) or not os.path.isdir(tree):
        names = ", ".join(contents) or "nothing"
        raise Refusal(f"the archive contains {names} instead of only {release}/; build it again")
    require_inside(where, release)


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


def require_for_this_host(node: ApplicationHost, release: str, tree: pathlib.Path, archive: str) -> None:
    try:
        manifest = json.loads((tree / "release.json").read_text())
    except FileNotFoundError:
        raise Refusal(f"{archive} contains no {release}/release.json: it is not a release") from None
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
