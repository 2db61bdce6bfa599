"""Which snapshots of a volume are good, and which of them retention keeps. Pure functions.

A snapshot is suspect if it lacks more than half of the files of the last good one: the volume was probably
lost or rebuilt. The verdict follows from the snapshots alone, so a rebuilt host reaches the same one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bulkhead.node.postgres_backup.plan import DAY_SECONDS
from bulkhead.node.volume_backup.restic import Snapshot

ALL_KEPT_DAYS = 7  # of older snapshots, one a day is kept


def required_files(snapshot: Snapshot) -> int:
    """How many of a snapshot's files its successor must have."""
    return (snapshot.volume_files + 1) // 2


def good(snapshots: Iterable[Snapshot]) -> list[Snapshot]:
    """The snapshots that are not suspect, oldest first. They may come from several stores."""
    ordered = sorted(snapshots, key=lambda snapshot: snapshot.at)
    by_id = {id: snapshot for snapshot in ordered for id in (snapshot.id, snapshot.original) if id}
    accepted: dict[str, Snapshot] = {}
    previous = None
    for snapshot in ordered:
        parent = by_id.get(snapshot.parent)
        # Retention removes a parent only after a later snapshot was good.
        if previous is None or snapshot.accepted or (snapshot.parent and parent is None):
            is_good = True
        elif parent and parent.id in accepted and parent.paths == snapshot.paths:
            is_good = snapshot.inherited_files >= required_files(parent)
        else:
            is_good = snapshot.volume_files >= required_files(previous)
        if is_good:
            accepted[snapshot.id] = previous = snapshot
    return list(accepted.values())


def last_good(snapshots: Iterable[Snapshot]) -> Snapshot | None:
    return next(reversed(good(snapshots)), None)


def expired(snapshots: Sequence[Snapshot], days: float) -> list[Snapshot]:
    """Those before the last good one ahead of the retention period, and most that are over a week old.

    `snapshots` are oldest first, and the period ends with the newest.
    """
    newest, intact = snapshots[-1].at, good(snapshots)
    start = max((snapshot.at for snapshot in intact if snapshot.at < newest - days * DAY_SECONDS), default=0)
    needed = [snapshot for snapshot in snapshots if snapshot.at >= start]
    last_of_day = {(snapshot.at // DAY_SECONDS, snapshot in intact): snapshot for snapshot in needed}
    kept = {*last_of_day.values(), needed[0]}
    kept |= {snapshot for snapshot in needed if snapshot.at >= newest - ALL_KEPT_DAYS * DAY_SECONDS}
    # The last state before a mass deletion. Without it, a suspect snapshot would also count as good.
    parents = {snapshot.parent for snapshot in needed if snapshot.accepted or snapshot not in intact}
    kept |= {snapshot for snapshot in needed if snapshot.accepted or snapshot.id in parents}
    return [snapshot for snapshot in snapshots if snapshot not in kept]
