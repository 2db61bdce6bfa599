"""The steps that run as root in a preview's own unit, with its disk as /srv.

There, the slot looks like an application's host, so the release program's functions work on it.
"""

from __future__ import annotations

import contextlib
import json
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from bulkhead.node.errors import Refusal
from bulkhead.node.files import replace
from bulkhead.node.preview.slots import INSIDE, Slot, settings
from bulkhead.node.release import application, links, remove, schema
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.staging import stage
from bulkhead.node.schema.plan import PAUSE, UNKNOWN

REPORT = "run/rehearsal.json"  # below INSIDE
DEADLINE_SECONDS = 1800
MAX_TIMINGS_BYTES = 1_000_000


def _node(slot: Slot) -> ApplicationHost:
    own = {
        **{name: settings()[name] for name in ("application", "migrate", "links")},
        "user": slot.user,
        "directory": f"/srv/{settings()['application']}",
        "environment_file": str(INSIDE / "etc/environment"),
        "migrate_deadline_seconds": DEADLINE_SECONDS,
        "groups": [],
    }
    node = ApplicationHost(own, [])
    node.runtime = INSIDE / "run/preview"
    return node


def receive(slot: Slot, release: str) -> None:
    print(json.dumps(stage(_node(slot), release, sys.stdin.buffer)))


def prune(slot: Slot, *kept: str) -> None:
    remove.prune(_node(slot), 0, kept)


def scrub(slot: Slot, production: str) -> None:
    node = _node(slot)
    links.create(node, node.releases / production)
    # Columns that deploys have kept for other releases are in no model, so the command would miss them.
    schema.clean_up(node, production, settings()["web"]["entry"], keep=[production], accept_loss=True)
    _complete(node, production, settings()["production_data"]["scrub"])


def seed(slot: Slot, release: str) -> None:
    _complete(_node(slot), release, settings()["seed"])


def _complete(node: ApplicationHost, release: str, command: Sequence[str]) -> None:
    options = application.for_command(node, release)
    application.complete(node, command, options, " ".join(command), "production is not affected")


def migrate(slot: Slot, release: str, production: str = "") -> None:
    """With the release of `production`, it migrates as a deploy would beside that, and writes REPORT."""
    node, entry = _node(slot), settings()["web"]["entry"]
    links.create(node, node.releases / release)
    options: dict[str, Any] = {"running": [production] if production else [], "migrates": True}
    if not production:
        schema.migrate(node, release, entry, paused=False, accept_loss=True, **options)
        return
    plan = schema.analyse(node, release, entry, **options)
    timings = schema.gate_of(node).timings
    timings.parent.mkdir(exist_ok=True)
    replace(timings, "", 0o660, slot.user)
    if plan.way == PAUSE:
        threading.Thread(target=_open_gate, args=(node,), daemon=True).start()
    schema.migrate(node, release, entry, paused=plan.way == PAUSE, accept_loss=True, **options)
    report = {
        "migrations": _timings(timings),
        "pauses": plan.reasons if plan.way == PAUSE else [],
        "unanalysed": plan.reasons if plan.way == UNKNOWN else [],
        "losses": plan.losses,
    }
    replace(INSIDE / REPORT, json.dumps(report), 0o600)


def _open_gate(node: ApplicationHost) -> None:
    """The preview serves nothing during its migrations, so the pause has started."""
    with contextlib.suppress(Refusal):  # the migration reports its own failure
        schema.await_gate(node)
        schema.open_gate(node)


def _timings(file: Path) -> list[dict[str, Any]]:
    """The branch's code has written them."""
    with file.open() as lines:
        rows = map(json.loads, lines.read(MAX_TIMINGS_BYTES).splitlines())
    return [
        {
            "name": str(row["name"]),
            "seconds": float(row["seconds"]),
            "locks": {str(table): str(blocked) for table, blocked in row["locks"].items()},
        }
        for row in rows
    ]


STEPS: dict[str, Any] = {step.__name__: step for step in (receive, prune, scrub, seed, migrate)}
