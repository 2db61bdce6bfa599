"""Chooses the backup for a target time, or explains why that time cannot be restored."""

from collections.abc import Mapping
from typing import Any

from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.moment import Moment, moment_of
from bulkhead.operations.tiers.databases.restore.source import Backup, Source


def source_from(report: Mapping[str, Any], moment: Moment | None, live_timeline: int | None) -> Source:
    """`report` comes from a host (node/database_restore/catalog.py). `moment` is None for the archive's end.

    `live_timeline` is that of a primary that first archives all its WAL. Raises RefusedError.
    """
    chosen = report["source"]
    if chosen is None:
        raise no_backup(moment, report["first_backup"])
    end = moment_of(chosen["end"])
    is_open_ended = chosen["timeline"] == live_timeline and not chosen["has_gap"]
    if moment and moment.at.timestamp() >= chosen["end"] + 1 and not is_open_ended:
        if chosen["resumes"] is None:
            raise RefusedError(
                f"{moment} cannot be restored: the archive ends at {end}.",
                hint="To restore everything in it, use: --to latest",
            )
        reason = "WAL is missing" if chosen["has_gap"] else "the database was down, or its changes are lost"
        raise RefusedError(
            f"{moment} cannot be restored: from {end} to {moment_of(chosen['resumes'])}, {reason}.",
            hint="Choose a time before or after that.",
        )
    backup = chosen["backup"]
    return Source(
        Backup(backup["label"], backup["kind"], backup["began"], backup["ended"], backup["database_bytes"]),
        timeline=str(chosen["timeline"]) if chosen["has_history"] else "current",
        repository=chosen["repository"],
        repository_name=chosen["repository_name"],
        end=None if is_open_ended else chosen["end"],
        has_gap=chosen["has_gap"],
        unreadable=report["unreadable"],
    )


def no_backup(moment: Moment | None, first: float | None) -> RefusedError:
    if first is None or moment is None:
        return RefusedError(
            f"There is no backup{f' from before {moment}' if moment else ''}.",
            hint="Take one: bulkhead db.backup",
        )
    return RefusedError(
        f"There is no backup from before {moment}. The first one finished at {moment_of(first)}.",
        hint="Choose a later time.",
    )
