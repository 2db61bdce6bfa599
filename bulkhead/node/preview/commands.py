"""Previews of branches. Restricted keys run the first four commands, so no argument is trusted.

preview list                         the slots and their previews, as JSON
preview receive BRANCH ID < ORDER    claim a slot, and unpack a release as `release receive` does
preview up BRANCH ID                 create or update the preview. Each step prints `step: TEXT`
preview down BRANCH                  delete it
preview tend                         delete those that have expired, and restart the others
preview clear                        delete all
preview step SLOT STEP ARGUMENT...   a part of `receive` or `up`, inside the slot
"""

from __future__ import annotations

import argparse
import json
import os
import re
import sys
from collections.abc import Callable
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.preview import disk, lifecycle, slots, units
from bulkhead.node.preview.slots import Preview, Slot, settings
from bulkhead.node.preview.steps import STEPS
from bulkhead.node.release.commands import BestEffortOutput, release_id
from bulkhead.node.release.slices import enter_slice


def _matching(pattern: str) -> Callable[[str], str]:
    def check(text: str) -> str:
        if not re.fullmatch(pattern, text) or not text.isprintable():
            raise argparse.ArgumentTypeError(f"{text!r:.80} is not valid")
        return text

    return check


def parse_args(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="preview", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    subparsers = parser.add_subparsers(dest="action", required=True)
    names = ("list", "receive", "up", "down", "tend", "clear", "step")
    actions = {name: subparsers.add_parser(name) for name in names}
    for name in ("receive", "up", "down"):
        actions[name].add_argument("branch", type=_matching(r"\S{1,255}"))
    for name in ("receive", "up"):
        actions[name].add_argument("id", type=release_id)
    actions["up"].add_argument("--commit", type=_matching(r"[0-9a-f]{0,64}(-dirty)?"), default="")
    actions["up"].add_argument("--fresh", action="store_true")
    actions["up"].add_argument("--empty", action="store_true")
    actions["step"].add_argument("slot", type=int)
    actions["step"].add_argument("step", choices=STEPS)
    actions["step"].add_argument("arguments", nargs="*")
    return parser.parse_args(arguments)


def main(arguments: list[str]) -> int:
    sys.stdout, sys.stderr = BestEffortOutput(sys.stdout), BestEffortOutput(sys.stderr)
    os.umask(0o022)
    try:
        run(parse_args(arguments))
    except Refusal as refusal:
        print(f"preview: {refusal}", file=sys.stderr)
        return refusal.code
    return 0


def run(args: argparse.Namespace) -> None:
    match args.action:
        case "list":
            previews = [describe(slot, preview) for slot, preview in slots.occupied().items()]
            print(json.dumps({"slots": settings()["slots"], "previews": previews}))
        case "receive":
            lifecycle.receive(args.branch, args.id)
        case "up":
            enter_slice("previews.slice", "preview up")
            lifecycle.up(args.branch, args.id, args.commit, is_fresh=args.fresh, is_empty=args.empty)
        case "down":
            lifecycle.down(args.branch)
        case "tend":
            lifecycle.tend()
        case "clear":
            for preview in slots.occupied().values():
                lifecycle.down(preview.branch)
        case "step":
            STEPS[args.step](Slot(args.slot), *args.arguments)


def describe(slot: Slot, preview: Preview) -> dict[str, Any]:
    if slots.is_locked(slot.number):
        state = "updating" if preview.release else "creating"
    elif not preview.release:
        state = "interrupted"
    else:
        is_running = all(units.state(slot, kind) == "active" for kind in ("web", "database"))
        state = "running" if is_running else "down"
    return {
        "branch": preview.branch,
        "url": f"https://{preview.host_name}/",
        "state": state,
        "slot": slot.number,
        "release": preview.release,
        "commit": preview.commit,
        "expires": int(preview.expires),
        "disk_megabytes": disk.used_megabytes(slot),
        "rehearsal": preview.rehearsal if preview.production else None,
    }
