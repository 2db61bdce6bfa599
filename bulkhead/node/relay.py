"""Runs a program for a caller who must not choose its user, its secrets or all of its input."""

from __future__ import annotations

import contextlib
import json
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.node import build_unit, launch
from bulkhead.node.errors import Forbidden

LAUNCHERS = "/usr/local/lib/bulkhead"
MAX_ORDER_BYTES = 50_000_000
BUILD_ACTIONS = ("about", "missing", "python", "lock", "build")


def relay(command: Sequence[str], request: object, *, with_rest: bool = False) -> int:
    """Runs the command with a line of JSON, and then the rest of the caller's input. Returns its code."""
    with subprocess.Popen(command, stdin=subprocess.PIPE) as process:
        assert process.stdin is not None
        with contextlib.suppress(BrokenPipeError), process.stdin:
            process.stdin.write(json.dumps(request).encode() + b"\n")
            if with_rest:
                shutil.copyfileobj(sys.stdin.buffer, process.stdin)
    return process.returncode


def read_order() -> dict[str, Any]:
    return dict(json.loads(sys.stdin.buffer.readline(MAX_ORDER_BYTES)))


def relay_build(action: str, builder: Mapping[str, Any], suffix: str, properties: Sequence[str]) -> int:
    """The build program reads the order as the build user, in its sandbox.

    `builder` has its `user`, `directory` and `secrets`. `properties` are for the action `build`.
    """
    if action not in BUILD_ACTIONS:
        raise Forbidden(f"{action!r:.80} is not a valid argument")
    command = [*launch.command(f"{LAUNCHERS}/build-release"), action]
    if action == "about":
        return relay(command, None)
    unit = build_unit.argv(
        command,
        user=builder["user"],
        home=builder["directory"],
        suffix=suffix,
        seconds=build_unit.TIMEOUT_SECONDS,
        properties=properties if action == "build" else (),
    )
    secrets = {name: str(value) for name, value in builder["secrets"].items()}
    return relay(unit, read_order() | {"secrets": secrets}, with_rest=True)
