"""Static files of all releases on this host, in one directory.

nginx falls back to it for files that the current release lacks. During a deploy, pages of both releases
request their assets from any server, and an open page may load more of them later.
"""

from __future__ import annotations

import hashlib
import json
import os
import pathlib
import shutil

from bulkhead.node.errors import Refusal
from bulkhead.node.release.host import ApplicationHost


def require(node: ApplicationHost, release: str, tree: pathlib.Path) -> None:
    """Rejects a release without the static directory, because its pages would have no styles."""
    if node.static and not (tree / "app" / node.static["directory"]).is_dir():
        raise Refusal(
            f"release {release} has no directory {node.static['directory']}, which application.static names: "
            "correct it, or create the directory with a command in application.build, such as collectstatic"
        )


def _newest_first(node: ApplicationHost) -> list[str]:
    return sorted(node.installed(), key=node.received, reverse=True)


def _merged(node: ApplicationHost) -> pathlib.Path:
    """The directory for today's releases and settings."""
    digests = [(release, node.require(release)["sha256"]) for release in _newest_first(node)]
    contents = json.dumps([node.static, digests], sort_keys=True)
    return node.directory / f"static-{hashlib.sha256(contents.encode()).hexdigest()[:12]}"


def is_collected(node: ApplicationHost) -> bool:
    return node.target(node.static_link) == (_merged(node).name if node.static else None)


def collect(node: ApplicationHost) -> None:
    """Links the files of every release, the newest first, so that duplicate names resolve to the newest
    file."""
    if not node.static:
        node.static_link.unlink(missing_ok=True)
        _remove_merged(node)
        return
    if is_collected(node):
        return
    merged = _merged(node)
    shutil.rmtree(merged, ignore_errors=True)
    os.umask(0o022)  # nginx reads them
    url_root = merged / node.static["url"].strip("/")
    url_root.mkdir(parents=True)
    for release in _newest_first(node):
        tree = (node.releases / release).resolve()
        if source := _inside(tree, tree / "app" / node.static["directory"]):
            link_files(tree, source, url_root)
    temporary = node.directory / ".static.new"
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(merged.name)
    os.replace(temporary, node.static_link)
    _remove_merged(node, keep=merged)


def _remove_merged(node: ApplicationHost, keep: pathlib.Path | None = None) -> None:
    for other in node.directory.glob("static-*"):
        if other != keep:
            shutil.rmtree(other)


def _inside(tree: pathlib.Path, path: str | pathlib.Path) -> str:
    """The real path, or "" if it is outside: through a writable directory, it could name any file of root."""
    real = os.path.realpath(path)
    return real if real.startswith(f"{tree}/") else ""


def link_files(tree: pathlib.Path, source: str, place: str | pathlib.Path) -> None:
    """Adds the files that `place` lacks."""
    if not os.path.isdir(source):
        return
    with os.scandir(place) as existing, os.scandir(source) as entries:
        is_directory = {entry.name: entry.is_dir() for entry in existing}
        for entry in entries:
            destination = f"{place}/{entry.name}"
            if entry.is_dir(follow_symlinks=False):
                if entry.name not in is_directory:
                    os.mkdir(destination)
                if is_directory.get(entry.name, True):  # unless a newer release has a file there
                    link_files(tree, entry.path, destination)
            elif entry.name not in is_directory:
                file = _inside(tree, entry.path) if entry.is_symlink() else entry.path
                if os.path.isfile(file):
                    os.link(file, destination)
