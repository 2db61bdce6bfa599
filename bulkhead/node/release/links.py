"""Directories in a release that the application writes to: links to paths that outlive the release."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import subprocess

from bulkhead.node.release.host import ApplicationHost

VOLUME_SECONDS = 10  # the target may be on an unresponsive file server


def create(node: ApplicationHost, tree: pathlib.Path) -> None:
    for directory, target in node.links.items():
        link = tree / "app" / directory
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
                user=node.application,
                group=node.application,
                extra_groups=[],
                stderr=subprocess.DEVNULL,
                timeout=VOLUME_SECONDS,
                check=False,
            )
