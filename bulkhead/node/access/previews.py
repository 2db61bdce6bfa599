"""The commands for previews, which belong to the first application. Their programs check the arguments."""

from __future__ import annotations

import subprocess
import sys

from bulkhead.node import launch
from bulkhead.node.access.caller import VIEWER, Caller
from bulkhead.node.errors import Forbidden
from bulkhead.node.relay import LAUNCHERS, read_order, relay


def _require_manager(caller: Caller) -> None:
    if caller.role == VIEWER:
        raise Forbidden(f"{caller.name} is a viewer, and can change nothing")


def preview(caller: Caller, arguments: list[str]) -> None:
    caller.application("")
    action = arguments[0]
    if action not in ("list", "receive", "up", "down"):
        raise Forbidden(f"{caller.name} may not run `preview {action:.80}`")
    if action != "list":
        _require_manager(caller)
    command = [*launch.command(f"{LAUNCHERS}/preview"), *arguments]
    if action != "receive":
        sys.exit(subprocess.call(command))
    order = read_order()
    if not order["layers"]:
        raise Forbidden("a preview needs a release that has layers")
    sys.exit(relay(command, {"sha256": order["sha256"], "layers": order["layers"]}, with_rest=True))


def build(caller: Caller, arguments: list[str]) -> None:
    caller.application("")
    _require_manager(caller)
    command = [*launch.command(f"{LAUNCHERS}/build-preview"), *arguments]
    sys.exit(subprocess.call(command))


COMMANDS = {"preview": preview, "build-preview": build}
