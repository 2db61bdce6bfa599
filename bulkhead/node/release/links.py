"""Directories in a release that the application writes to: links to paths that outlive the release."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import subprocess

from bulkhead.node.errors import Refusal
from bulkhead.node.release.host import ApplicationHost

VOLUME_SECONDS = 10  # the target may be on an unresponsive file server


def create(node: ApplicationHost, tree: pathlib.Path) -> None:
    for directory, target in node.links.items():
        # Through an earlier link, the path could leave the release for a place that the application controls.
        parent = pathlib.Path(os.path.realpath((tree / "app" / directory).parent))
        if not parent.is_relative_to(tree.resolve() / "app"):
            raise Refusal(f"{directory} of application.links is below a link that leaves the application")
        link = parent / pathlib.Path(directory).name
        if not (link.is_symlink() and os.readlink(link) == target):
            if link.is_dir() and not link.is_symlink():
                shutil.rmtree(link)
            link.unlink(missing_ok=True)
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(target)
        # Most programs would try to create a missing directory at the link itself. Volumes refuse root.
        with contextlib.suppress(subprocess.SubprocessError):
            subprocess.run(
                ["mkdir", "--parents", target],
                user=node.user,
                group=node.user,
                extra_groups=[],
                stderr=subprocess.DEVNULL,
                timeout=VOLUME_SECONDS,
                check=False,
            )
