"""Creates, updates, resumes and deletes previews."""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from bulkhead.node import launch
from bulkhead.node.errors import Refusal
from bulkhead.node.preview import database, disk, environment, production, slots, units
from bulkhead.node.preview.slots import Preview, Slot, settings
from bulkhead.node.preview.steps import REPORT
from bulkhead.node.release.instances import move

LAUNCHER = "/usr/local/lib/bulkhead/preview"
DAY_SECONDS = 86400


def receive(branch: str, release: str) -> None:
    """Claims a slot, and unpacks the release from standard input. None of its code runs yet."""
    slots.claim(branch)
    with slots.holding(branch) as (slot, preview), _deleted_on_failure(slot, preview):
        disk.mount(slot)
        units.stop(slot, "step")  # of a command that was killed
        _step(slot, "receive", release, stdin=None)
        preview.expires = max(preview.expires, time.time() + slots.CLAIM_SECONDS)  # for `up`
        slot.save(preview)


def up(branch: str, release: str, commit: str, *, is_fresh: bool, is_empty: bool) -> None:
    with slots.holding(branch) as (slot, preview), _deleted_on_failure(slot, preview):
        disk.mount(slot)
        if not (slot.releases / release / "received.json").exists():
            raise Refusal(f"release {release} is not in its slot; run the command again")
        production.require_separate_cookies()
        is_update = bool(preview.release) and not is_fresh
        copies = bool(preview.production if is_update else settings()["production_data"]) and not is_empty
        if is_update and (changed := preview.changed_migration(slot.migrations(release))):
            _say(f"{changed} has changed since an earlier update, so the data starts over")
            is_update = False
        if is_update and copies == bool(preview.production):
            _update(slot, preview, release)
        else:
            _create(slot, preview, release, copies=copies)
        preview.release, preview.commit = release, commit
        preview.expires = time.time() + settings()["days"] * DAY_SECONDS
        slot.save(preview)
        _prune(slot, preview)


def _create(slot: Slot, preview: Preview, release: str, *, copies: bool) -> None:
    # Saved first, so that a copy that may not be scrubbed never counts as a preview.
    preview.release, preview.production, preview.rehearsal, preview.migrations = "", "", {}, {}
    preview.expires = time.time() + slots.CLAIM_SECONDS
    slot.save(preview)
    units.stop(slot)
    disk.erase_data(slot)
    environment.issue_certificate(slot)
    environment.write(slot, preview)
    units.start_cache(slot)
    if copies:
        _copy_production(slot, preview)
    else:
        _say("create an empty database")
        database.create(slot, preview, settings()["database"])
    _migrate(slot, preview, release)
    if settings()["seed"] and not copies:
        _say(f"seed: {' '.join(settings()['seed'])}")
        _step(slot, "seed", release)
    _serve(slot, preview, release)


def _copy_production(slot: Slot, preview: Preview) -> None:
    _say("copy production's database")
    release, consent = production.copy_release(slot), settings()["production_data"]
    with tempfile.TemporaryFile(dir=slot.root) as dump:
        layout = production.dump(dump)
        database.create(slot, preview, layout)
        database.load(slot, preview, dump, layout)
    if consent["uploads"]:
        _say("copy production's uploads")
        production.copy_uploads(slot)
    _say(f"scrub with production's release {release}: {' '.join(consent['scrub'])}")
    production.run_privately("the scrub", _step_command(slot, "scrub", release))
    units.stop(slot, "cache")  # it may have rows that the command has read
    units.start_cache(slot)
    database.prepare_rehearsal(slot)
    preview.production = release


def _update(slot: Slot, preview: Preview, release: str) -> None:
    """The slot has memory for one release, so the old one stops first. It returns after a failure."""
    units.stop(slot, "step", "web", "files")
    environment.write(slot, preview)
    database.start(slot)
    units.start_cache(slot)
    try:
        _migrate(slot, preview, release)
        _serve(slot, preview, release)
    except Refusal as refusal:
        units.stop(slot, "web")
        outcome = "Its previous release serves again."
        try:
            _serve(slot, preview, preview.release)
        except Refusal:
            outcome = "Its previous release does not serve either. To start over, add --fresh."
        _prune(slot, preview)
        raise Refusal(f"{refusal}\n  {outcome}") from None


def _migrate(slot: Slot, preview: Preview, release: str) -> None:
    _say(f"migrate: {' '.join(settings()['migrate']) or 'no command'}")
    preview.migrations = slot.migrations(release)  # first, because a failed update may apply some
    slot.save(preview)
    _step(slot, "migrate", release, preview.production)
    if preview.production:
        for part, rows in json.loads((slot.own / REPORT).read_text()).items():
            earlier = preview.rehearsal.setdefault(part, [])
            earlier += [row for row in rows if row not in earlier]
        slot.save(preview)


def _serve(slot: Slot, preview: Preview, release: str) -> None:
    _say(f"start {release}")
    started = time.time()
    _start(slot, preview, release)
    units.wait_ready(slot, preview, started)


def _start(slot: Slot, preview: Preview, release: str) -> None:
    move(slot.releases.with_name("current"), release)
    units.start_web(slot, preview, release)


def _prune(slot: Slot, preview: Preview) -> None:
    _step(slot, "prune", preview.release, preview.production, stdout=subprocess.DEVNULL)


def _step_command(slot: Slot, step: str, *arguments: str) -> list[str]:
    command = [*launch.command(LAUNCHER), "step", slot.number, step, *filter(None, arguments)]
    return units.command_line(slot, "step", command, options=["--wait", "--pipe"])


def _step(slot: Slot, step: str, *arguments: str, **options: Any) -> None:
    command = _step_command(slot, step, *arguments)
    result = subprocess.run(
        command, stderr=subprocess.PIPE, check=False, **{"stdin": subprocess.DEVNULL, **options}
    )
    if result.returncode:
        output = result.stderr.decode(errors="replace").strip()
        raise Refusal(output or f"the step `{step}` was killed, probably at previews.memory_megabytes")


@contextlib.contextmanager
def _deleted_on_failure(slot: Slot, preview: Preview) -> Iterator[None]:
    """Unless it has served before."""
    try:
        yield
    except Exception as error:
        lines = [str(error)]
        if "No space left" in lines[0] or (slot.own.exists() and disk.is_full(slot)):
            lines.append("  Its disk is full. An admin can raise previews.disk_megabytes.")
        if not preview.release:
            delete(slot, preview)
            lines.append("  The preview was deleted, with its data.")
        raise Refusal("\n".join(lines)) from None


def delete(slot: Slot, preview: Preview) -> None:
    """Marks it as expired first, so that `tend` finishes an interrupted run."""
    with contextlib.suppress(OSError):  # a full disk must not prevent this
        slot.save(Preview(preview.branch, preview.name, expires=0))
    units.stop(slot)
    units.unpublish(preview)
    disk.delete(slot)
    slot.record.unlink()


def down(branch: str) -> None:
    with slots.holding(branch) as (slot, preview):
        delete(slot, preview)


def tend() -> None:
    """Deletes the previews that are due, and starts what a reboot or a killed command has stopped."""
    for slot in slots.occupied():
        try:
            with slots.locked(slot.number, wait=False):
                if preview := slot.load():
                    _tend(slot, preview)
        except BlockingIOError:
            continue
        except (OSError, Refusal) as error:
            print(f"slot {slot.number}: {error}", file=sys.stderr)


def _tend(slot: Slot, preview: Preview) -> None:
    lacks_consent = preview.production and not settings()["production_data"]
    if time.time() > preview.expires or slot.number > settings()["slots"] or lacks_consent:
        print(f"deleting the preview of {preview.branch}")
        delete(slot, preview)
    elif preview.release and not units.is_loaded(slot, "web") and not units.is_loaded(slot, "step"):
        disk.mount(slot)
        database.start(slot)
        units.start_cache(slot)
        _start(slot, preview, preview.release)


def _say(step: str) -> None:
    print(f"step: {step}", flush=True)
