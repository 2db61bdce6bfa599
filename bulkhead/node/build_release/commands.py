"""Builds one release: an archive of the application, its Python environment and the build output.

    build-release about                    the platform and Python that this host builds for, as JSON
    build-release python < order.json      the full version of the order's Python
    build-release lock < order.json        the lock for requirements without hashes, on standard output
    build-release build < order.json       builds; progress on standard error, the manifest on standard output

Builds are reproducible: names are sorted, and neither files nor bytecode have timestamps.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.build_release.release import build, lock, python_version
from bulkhead.node.build_release.steps import say, shown
from bulkhead.node.disks.budget import deploy_reserve_bytes, require_reserve, watched
from bulkhead.node.errors import Refusal
from bulkhead.node.platforms import this_platform


def main(arguments: list[str]) -> int:
    os.umask(0o022)
    try:
        act(arguments)
    except (Refusal, OSError, subprocess.CalledProcessError) as error:
        print(shown(f"build-release: {error}"), file=sys.stderr)
        return 1
    return 0


def act(arguments: list[str]) -> None:
    match arguments:
        case ["about"]:
            print(json.dumps({**this_platform(), "python": platform.python_version()}))
        case ["python"]:
            print(python_version(order()))
        case ["lock"]:
            print(lock(order()), end="")
        case ["build"]:
            started = time.monotonic()
            with watched(_require_disk_space):
                manifest = build(order())
            print(json.dumps(manifest))
            say(f"built in {time.monotonic() - started:.1f} s")
        case _:
            raise Refusal("run `build-release about` or `build-release build < order.json`")


def _require_disk_space() -> None:
    home = Path.home()
    require_reserve("the builder", shutil.disk_usage(home).free, deploy_reserve_bytes(home))


def order() -> Mapping[str, Any]:
    request: Mapping[str, Any] = json.load(sys.stdin)
    return request
