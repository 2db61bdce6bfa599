"""build-preview ACTION: the build program, with a user and caches that production's builds never use."""

from __future__ import annotations

import json
import sys

from bulkhead.node.preview import slots
from bulkhead.node.relay import relay_build

SUFFIX = "-_preview"  # of role builder's files. No application can have it


def main(arguments: list[str]) -> int:
    (action,) = arguments
    builder = slots.settings()["builder"]
    hiding = f"BindPaths={builder['releases']}:/srv/{slots.settings()['application']}/releases"
    if action != "about" and slots.is_locked("builds"):
        print(json.dumps({"note": "waiting for the build of another preview"}), flush=True)
    with slots.locked("about" if action == "about" else "builds"):  # builds share a working copy
        sys.exit(relay_build(action, builder, SUFFIX, [hiding]))
