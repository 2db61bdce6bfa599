"""Static files of all releases on this host, in one directory.

nginx looks there for what the current release does not have. During a deploy, pages of both releases ask any
server for their files. Later, an open page may still load its parts.
"""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import shutil

from bulkhead.node.errors import Refusal
from bulkhead.node.release.host import Node


def require(node: Node, release: str, tree: pathlib.Path) -> None:
    """The release is refused without the directory: its pages would have no styles."""
    if node.static and not (tree / "app" / node.static["directory"]).is_dir():
        raise Refusal(
            f"release {release} has no directory {node.static['directory']}, which application.static names: "
            "correct it, or make the directory with a command of application.build, such as collectstatic"
        )


def collect(node: Node) -> None:
    """Links the files of every release, the newest first, so that equal names lead to the newest file."""
    if not node.static:
        node.static_link.unlink(missing_ok=True)
        remove_all_but(None, node)
        return
    records = {release: node.require(release) for release in node.installed()}
    releases = sorted(records, key=lambda release: records[release]["received"], reverse=True)
    digests = [(release, records[release]["sha256"]) for release in releases]
    contents = json.dumps([node.static, digests], sort_keys=True)
    made = node.directory / f"static-{hashlib.sha256(contents.encode()).hexdigest()[:12]}"
    if node.target(node.static_link) == made.name:
        return
    shutil.rmtree(made, ignore_errors=True)
    os.umask(0o022)  # nginx reads them
    place = made / node.static["url"].strip("/")
    place.mkdir(parents=True)
    for release in releases:
        link_files(node.releases / release / "app" / node.static["directory"], place)
    beside = node.directory / ".static.new"
    beside.unlink(missing_ok=True)
    beside.symlink_to(made.name)
    os.replace(beside, node.static_link)
    remove_all_but(made, node)


def remove_all_but(made: pathlib.Path | None, node: Node) -> None:
    for other in node.directory.glob("static-*"):
        if other != made:
            shutil.rmtree(other)


def link_files(source: pathlib.Path, place: pathlib.Path) -> None:
    for top, folders, names in os.walk(source):
        below = place / pathlib.Path(top).relative_to(source)
        if below.is_file():  # in a newer release
            folders.clear()
            continue
        below.mkdir(exist_ok=True)
        for name in names:
            file = pathlib.Path(top, name)
            if file.is_file() and not (below / name).exists():
                os.link(file.resolve(), below / name)
