"""The cutover of an import, and its rollback.

`out` is the active database, and `into` becomes active. If anything fails, `out` stays active. The two never
accept writes at the same time.
"""

from __future__ import annotations

import contextlib
import time
from typing import Any

import psycopg2

from bulkhead.node.database_import.inspection import MATERIALIZED
from bulkhead.node.database_import.objects import BACK, FORWARD, SCHEMA
from bulkhead.node.database_import.pair import Refused, Side, caught_up, writers_held
from bulkhead.node.database_import.schema import require_same_columns, require_same_schema
from bulkhead.node.database_import.start import replicate_back

FAILOVER_SLOTS = 170000
NEAR_SECONDS = 5.0  # maximum replication lag at the start of the pause
LONGEST_PAUSE_SECONDS = 30.0


def prepare(source: Side, cluster: Side, settings: dict[str, Any]) -> None:
    """Does the slow preparations before writers are paused."""
    back = settings["step"] == "back"
    out, into = (cluster, source) if back else (source, cluster)
    lane, opposite = (BACK, FORWARD) if back else (FORWARD, BACK)
    require_same_columns(source, cluster)
    into.run(f"ALTER SUBSCRIPTION {lane} ENABLE")  # an interrupted cutover leaves it disabled
    if settings["way_back"]:
        if back:
            source.publish(FORWARD, [table.name for table in source.tables()])
            if source.slot(FORWARD) is None:
                source.run("SELECT pg_create_logical_replication_slot(%s, 'pgoutput')", FORWARD)
        else:
            replicate_back(source, cluster, settings, [table.name for table in cluster.tables()])
            cluster.drop_slots(f"^{BACK}$")  # left by an interrupted cutover; its WAL may be lost
            # PostgreSQL copies it to the standbys, so that the source can follow through a failover.
            failover = ", failover => true" if cluster.version >= FAILOVER_SLOTS else ""
            cluster.run(f"SELECT pg_create_logical_replication_slot('{BACK}', 'pgoutput'{failover})")
        into.advance(opposite)
    caught_up(out, into, settings["patience"])


def hand_over(source: Side, cluster: Side, settings: dict[str, Any]) -> dict[str, float]:
    """Cuts over from one side to the other. A failure before the last step leaves the active side unchanged.
    Returns the duration of the pause and of its parts, in seconds."""
    back = settings["step"] == "back"
    rehearsal = settings["step"] == "rehearse"
    out, into = (cluster, source) if back else (source, cluster)
    lane, opposite = (BACK, FORWARD) if back else (FORWARD, BACK)
    prepare(source, cluster, settings)
    if not back:
        refresh(source, cluster)
    require_same_schema(source, cluster)  # as late as possible: a migration may have run meanwhile
    lag = caught_up(out, into, settings["patience"])
    if lag > NEAR_SECONDS:
        raise Refused(f"the copy is {lag:.0f} s behind, and users would wait that long")
    # Writers wait for these locks, so a rehearsal takes none.
    held = [] if rehearsal else [table.name for table in out.tables()]
    times = {}
    with writers_held(out, held, limit_seconds=LONGEST_PAUSE_SECONDS) as (lock, paused_at):
        times["open transactions"] = time.monotonic() - paused_at
        times["the last changes"] = caught_up(out, into, LONGEST_PAUSE_SECONDS / 2)
        if not rehearsal:
            into.run(f"ALTER SUBSCRIPTION {lane} DISABLE")
        try:
            started = time.monotonic()
            copy_sequences(out, into)
            times["sequences"] = time.monotonic() - started
            if settings["way_back"]:
                started = time.monotonic()
                into.advance(opposite)
                times["the way back"] = time.monotonic() - started
            lock.execute("SELECT 1")  # raises an error if the locks were lost
            if not rehearsal:
                started = time.monotonic()
                change_sides(out, into)
                times["the end of sessions"] = time.monotonic() - started
        except BaseException:
            if not rehearsal:
                into.run(f"ALTER SUBSCRIPTION {lane} ENABLE")
            raise
    times["pause"] = time.monotonic() - paused_at
    if rehearsal:
        cluster.drop_slots(f"^{BACK}$")
    else:
        # The cutover is complete, whatever fails now. settle() repeats the second step.
        with contextlib.suppress(Refused, psycopg2.Error):
            into.close_sessions()  # read-only sessions of an application that is already connected
        with contextlib.suppress(Refused, psycopg2.Error):
            if settings["way_back"]:
                out.run(f"ALTER SUBSCRIPTION {opposite} ENABLE")
    return times


def change_sides(out: Side, into: Side) -> None:
    """Makes `into` the active database. The two are never writable at the same time."""
    try:
        out.close()
        out.close_sessions()  # including the blocked writers
        into.open()
    except BaseException:
        into.close()  # if this fails, `into` may be writable, so `out` must stay read-only
        out.open()
        raise


def reopen(source: Side, cluster: Side) -> None:
    """Makes the source writable again after an interrupted cutover that left both sides read-only."""
    cluster.close()
    source.open()
    source.close_sessions()
    cluster.run(f"ALTER SUBSCRIPTION {FORWARD} ENABLE")


def settle(source: Side, cluster: Side, settings: dict[str, Any]) -> None:
    """After a cutover, starts replication to the inactive side. Drops the slot of the old direction, which
    would retain WAL forever."""
    back = settings["settled"] == "back"
    out, lane, opposite = (cluster, BACK, FORWARD) if back else (source, FORWARD, BACK)
    if not out.closed:
        raise Refused(f"{out.database} still accepts writes")
    if settings["way_back"]:
        out.run(f"ALTER SUBSCRIPTION {opposite} ENABLE")
    out.drop_slots(f"^{lane}$")


def copy_sequences(out: Side, into: Side) -> None:
    """Copies the values of sequences. Unused ones keep their start value."""
    sequences = out.rows(
        "SELECT format('%I.%I', schemaname, sequencename), last_value FROM pg_sequences"
        f" WHERE last_value IS NOT NULL AND schemaname <> '{SCHEMA}'"
    )
    if sequences:
        into.run(
            "SELECT setval(name::regclass, value) FROM unnest(%s::text[], %s::bigint[]) AS s (name, value)",
            [name for name, _ in sequences],
            [value for _, value in sequences],
        )


def refresh(source: Side, cluster: Side) -> None:
    """Materialized views are not replicated. The cluster's are refreshed before the cutover."""
    for (name,) in source.rows(MATERIALIZED):
        cluster.run(f"REFRESH MATERIALIZED VIEW {name}")
