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
from bulkhead.node.platforms import this_platform
from bulkhead.node.release import links, static
from bulkhead.node.release.host import Node, running

INTERPRETER = "/usr/bin/python3"


def receive(node: Node, release: str, sha256: str, archive: str) -> None:
    record = node.record(release)
    if record:
        if record["sha256"] == sha256:
            links.make(node, node.releases / release)
            static.collect(node)  # if the first run was cut off before its end
            print("unchanged")
            return
        if release in {node.current, node.previous} | {used for _, used in running(node)}:
            raise Refusal(
                f"release {release} is in use here and came from another archive: sha256 {record['sha256']}, "
                f"now offered {sha256}; deploy the archive of the first digest, or another release before it"
            )
    found = digest(archive)
    if found != sha256:
        raise Refusal(
            f"{archive} has sha256 {found}, expected {sha256}: it was damaged or exchanged on its way; "
            f"remove it from the release store and type: bulkhead deploy"
        )
    for leftover in node.releases.glob(".incoming-*"):
        shutil.rmtree(leftover)
    incoming = node.releases / f".incoming-{release}"
    incoming.mkdir(mode=0o700)
    try:
        unpack(archive, release, incoming)
        tree = incoming / release
        require_for_this_host(node, release, tree, archive)
        static.require(node, release, tree)
        links.make(node, tree)
        (tree / "received.json").write_text(json.dumps({"sha256": sha256, "received": time.time()}))
        subprocess.run(["sync", "--file-system", tree], check=True)
        if record:
            shutil.rmtree(node.releases / release)
        os.rename(tree, node.releases / release)
    finally:
        shutil.rmtree(incoming)
    static.collect(node)
    pathlib.Path(archive).unlink()
    print("received")


def digest(path: str) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def unpack(archive: str, release: str, where: pathlib.Path) -> None:
    """GNU tar takes a quarter of the time of Python's. It changes no file or mode outside of `where`, and
    require_inside() checks the result."""
    tar = ["tar", "--extract", "--zstd", "--no-same-owner", "--no-same-permissions"]
    done = subprocess.run(
        [*tar, f"--directory={where}", f"--file={archive}"],
        capture_output=True,
        text=True,
        umask=0o022,
        check=False,
    )
    if done.returncode:
        reason = "; ".join(done.stderr.strip().splitlines()[:2])
        raise Refusal(f"the archive {archive} cannot be unpacked: {reason}")
    tree = os.path.join(where, release)
    held = os.listdir(where)
    if held != [release] or os.path.islink(tree) or not os.path.isdir(tree):
        names = ", ".join(held) or "nothing"
        raise Refusal(f"the archive holds {names}, and not the directory {release}/ alone; build it again")
    require_inside(where, release)


def require_inside(top: pathlib.Path, folder: str) -> None:
    """Allows only files, directories, and links into the release or to the system's Python."""
    release = folder.partition("/")[0]
    with os.scandir(f"{top}/{folder}") as found:
        for entry in found:
            name = f"{folder}/{entry.name}"
            if entry.is_symlink():
                leads = os.readlink(entry.path)
                inside = not os.path.isabs(leads) and (
                    os.path.normpath(f"{folder}/{leads}").partition("/")[0] == release
                )
                if not inside and leads != INTERPRETER:
                    raise Refusal(f"the archive's link {name!r} leads to {leads!r}, outside of {release}/")
            elif entry.is_dir():
                require_inside(top, name)
            elif not entry.is_file():
                raise Refusal(f"the archive holds {name!r}, neither file, directory nor symbolic link")


def require_for_this_host(node: Node, release: str, tree: pathlib.Path, archive: str) -> None:
    try:
        manifest = json.loads((tree / "release.json").read_text())
    except FileNotFoundError:
        raise Refusal(f"{archive} holds no {release}/release.json: it is not a release") from None
    if manifest["id"] != release or manifest["application"] != node.application:
        raise Refusal(
            f"the archive is release {manifest['id']} of {manifest['application']}, not {release} "
            f"of {node.application}"
        )
    for what, here in this_platform().items():
        if manifest[what] != here:
            raise Refusal(
                f"release {release} was built for {manifest[what]}, this node is {here} ({what}): "
                "use a builder with the same platform as the nodes"
            )
