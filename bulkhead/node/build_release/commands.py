"""Builds one release: the application, its Python environment and the build output.

    build-release about      the platform and Python that this host builds for
    build-release missing    the layers of the order's source that this host lacks
    build-release python     the full version of the order's Python
    build-release lock       the lock for requirements without hashes
    build-release build      builds, and sends the layers that the order does not list as known

All but `about` read an order, a line of JSON, and then layers of the source (node/layers.py). They write
lines of JSON: each `step`, the frames of layers, and at last the `result`. Their log is on standard error.

Builds are reproducible: names are sorted, and neither files nor bytecode have timestamps.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from bulkhead.node.build_release import sources
from bulkhead.node.build_release.release import build, lock, python_version
from bulkhead.node.build_release.steps import report, shown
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
        case ["missing"]:
            report(result=sources.missing(order()["source"]))
        case ["python"]:
            report(result=python_version(order()))
        case ["lock"]:
            report(result=lock(order()))
        case ["build"]:
            with watched(_require_disk_space):
                manifest = build(order())
            report(result=manifest)
        case _:
            raise Refusal("run `build-release about` or `build-release build < order.json`")


def _require_disk_space() -> None:
    home = Path.home()
    require_reserve("the builder", shutil.disk_usage(home).free, deploy_reserve_bytes(home))


def order() -> Mapping[str, Any]:
    request: Mapping[str, Any] = json.loads(sys.stdin.buffer.readline())
    sources.add(request["source"], sys.stdin.buffer)
    return request
