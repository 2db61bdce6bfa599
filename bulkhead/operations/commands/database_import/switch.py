"""Cuts over from the source database to the cluster, and back. A rehearsal measures the write pause."""

import time
from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.errors import RefusedError
from bulkhead.node.database_import.objects import FORWARD
from bulkhead.operations.commands.database_import.checks import not_copied
from bulkhead.operations.commands.database_import.state import (
    ABSENT,
    BETWEEN,
    COPIED,
    SWITCHED,
    Import,
    copied,
)
from bulkhead.status.units import byte_count, duration

REPORT_SECONDS = 30.0
PART_SECONDS = 0.5  # shorter parts of a pause are not shown
PART_LABELS = {"the way back": "reverse replication", "the end of sessions": "closing sessions"}
# Tables are compared in groups of about this size, so that there is progress to show.
COMPARED_BYTES = 1_000_000_000
# In older versions, a slot cannot skip the changes that came from the other side.
ADVANCES = 110000


def rehearse(run: Import) -> None:
    progress = _require_copied(run)
    run.say(f"This compares all rows and times the steps of the cutover. {run.where} stays live.")
    if run.operation.dry_run:
        run.operation.confirm("")
        return
    with run.operation.locked(run.connections) as actions, run.operation.record() as record:
        run.complete(actions, progress)
        run.cluster.change(actions, "schema")
        _compare(run)
        times = run.cluster.change(actions, "rehearse", way_back=run.replicates_back)
        record("rehearsed", pause_seconds=round(times["pause"], 2))
    run.say(f"Writers would wait for about {pause(times)}.")
    if (seconds := run.source["longest_seconds"]) > 1:
        run.say(f"A transaction was open for {seconds:.0f} s. The cutover has to wait for long transactions.")
    run.show_next()


def switch(run: Import) -> None:
    if run.stage == SWITCHED:
        _settle(run)
        return
    progress = _require_copied(run) if run.stage != BETWEEN else None
    run.say(f"This compares all rows, then cuts over from {run.where} to the cluster:")
    run.say(
        "  Writers wait until the last change has arrived. Then all sessions of the old database are closed."
    )
    run.say("  From then on it is read-only, so your application has to connect to the cluster.")
    run.say(
        "  It replicates from the cluster, so that you can roll back."
        if run.replicates_back
        else "  There is no rollback."
    )
    for note in not_copied(run.source):
        run.say(f"Note: {note}")
    if not run.operation.confirm("Cut over?"):
        return
    with run.operation.locked(run.connections) as actions, run.operation.record() as record:
        if progress is not None:
            run.complete(actions, progress)
            run.cluster.change(actions, "schema")  # before the rows, which can take hours
            _compare(run)
        if run.replicates_back:
            run.cluster.tidy(actions)
        times = run.cluster.change(actions, "switch", way_back=run.replicates_back)
        record("switched", pause_seconds=round(times["pause"], 2))
        run.say(f"Cutover complete. Writers waited for {pause(times)}.")
        run.cluster.change(actions, "settle", settled="switch", way_back=run.replicates_back)
    run.at(SWITCHED).show_next()


def back(run: Import) -> None:
    if run.stage == BETWEEN:
        _reopen(run)
        return
    if run.stage != SWITCHED:
        raise RefusedError("There has been no cutover to roll back.", hint=run.see_progress)
    old = run.source
    if not run.replicates_back:
        raise RefusedError(
            f"{run.where} does not replicate from the cluster, so it lacks all changes since the cutover.",
            hint=run.see_progress,
        )
    run.say(f"This rolls back to {run.where}, which has every change. Writers wait until it is done.")
    run.say("  Then the cluster's database is read-only, so your application has to connect to the old one.")
    if not run.operation.confirm("Roll back?"):
        return
    can_replicate = old["version"] >= ADVANCES
    with run.operation.locked(run.connections) as actions, run.operation.record() as record:
        run.cluster.change(actions, "settle", settled="switch", way_back=True)  # if that was interrupted
        run.cluster.change(actions, "schema")  # before the source gets a slot
        times = run.cluster.change(actions, "back", way_back=can_replicate)
        record("returned", pause_seconds=round(times["pause"], 2))
        run.say(f"Rolled back to {run.where}. Writers waited for {pause(times)}.")
        run.cluster.change(actions, "settle", settled="back", way_back=can_replicate)
    if not can_replicate:
        run.say(f"Replication cannot resume from this version. Start again after: {run.command('--finish')}")
        return
    run.at(COPIED).show_next()


def _reopen(run: Import) -> None:
    run.say(f"{run.where} will accept writes again, as before the cutover.")
    if run.operation.confirm("Roll back?"):
        with run.operation.locked(run.connections) as actions, run.operation.record():
            run.cluster.change(actions, "reopen")
        run.at(COPIED).show_next()


def _settle(run: Import) -> None:
    """Completes a cutover that was interrupted after the cluster went live."""
    if run.facts["source"] and run.facts["source"]["slots"][FORWARD]:
        with run.operation.locked(run.connections) as actions:
            run.cluster.change(actions, "settle", settled="switch", way_back=run.replicates_back)
    run.operation.has_nothing_to_do("The cutover is already complete.")
    run.show_next()


def _require_copied(run: Import) -> Mapping[str, Any]:
    """The copy's progress. Raises RefusedError unless every row is copied."""
    if run.stage != COPIED:
        raise RefusedError(
            "No import is running." if run.stage == ABSENT else "The cutover is already complete.",
            hint=run.see_progress,
        )
    assert run.source
    progress: Mapping[str, Any] = run.cluster.query("progress")
    if progress["ready"] < progress["tables"]:
        raise RefusedError(f"The copy is not complete: {copied(progress)}.", hint=run.see_progress)
    return progress


def _compare(run: Import) -> None:
    """Compares every row of both sides while clients keep writing."""
    started = time.monotonic()
    different: dict[str, int] = {}
    tables = run.source["tables"]
    done = 0
    for names in groups(tables):
        different |= run.cluster.query("compare", tables=names)
        done += len(names)
        if time.monotonic() - started > REPORT_SECONDS and done < len(tables):
            run.say(f"  Compared {done} of {len(tables)} tables.")
    if different:
        lines = "".join(f"\n  {name}: {rows} rows" for name, rows in different.items())
        raise RefusedError(
            f"The cluster's copy differs from {run.where}:{lines}",
            hint="Something else has written to the cluster's database. Start again after: "
            + run.command("--finish"),
        )
    size = byte_count(sum(size for _, size in tables))
    run.say(f"Compared {size} in {duration(round(time.monotonic() - started))}: no row differs.")


def groups(tables: Sequence[tuple[str, int]]) -> list[list[str]]:
    """The names of tables that are compared together."""
    batches: list[list[str]] = []
    remaining_bytes = 0
    for name, size in tables:
        if not batches or size > remaining_bytes:
            batches.append([])
            remaining_bytes = COMPARED_BYTES
        batches[-1].append(name)
        remaining_bytes -= size
    return batches


def pause(times: Mapping[str, float]) -> str:
    """The write pause, and its significant parts."""
    parts = [
        f"{seconds:.1f} s for {PART_LABELS.get(name, name)}"
        for name, seconds in times.items()
        if name != "pause" and seconds >= PART_SECONDS
    ]
    return f"{times['pause']:.2f} s" + (f" ({', '.join(parts)})" if parts else "")
