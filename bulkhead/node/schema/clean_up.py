"""Finishes what deploys have left pending, once no release needs it any more."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any

from django.db import transaction

from bulkhead.node.schema import catalog, locks, reversal
from bulkhead.node.schema.catalog import Catalog, Table, alter, query
from bulkhead.node.schema.record import DATA, DEFAULT, KEPT, MIGRATION, TYPE, Change, Record
from bulkhead.node.schema.shape import Shape

LOCK_SECONDS = 20
UNDO_SECONDS = 2  # an index or a constraint that takes longer to restore would stall the site


def clean_up(connection: Any, keep: Sequence[Shape], *, dry_run: bool, accept_loss: bool) -> list[str]:
    """Returns a line for each thing that it drops."""
    if not keep or not Record(connection).changes:
        return []
    if not dry_run:
        locks.take_turn(connection)
    record, tables = Record(connection), catalog.tables(connection)
    lacked = [record.lacked_by(shape, tables) for shape in keep]
    waiter = locks.Waiter(
        connection, {row.table for row in record.changes}, time.time() + LOCK_SECONDS, retries=True
    )

    def commit(step: Callable[[Record], None]) -> None:
        """One transaction for each table, so that no lock is held during the wait for another."""

        def attempt() -> None:
            with transaction.atomic(connection.alias):
                step(current := Record(connection))
                current.save()

        if not dry_run:
            waiter.run(attempt)

    settled = [row for row in record.changes if not any(row.migration in names for names in lacked)]
    rolled_back = {row.migration for row in settled if row.is_undone}  # until a deploy has redone them
    settled = [row for row in settled if row.migration not in rolled_back]
    due = [
        row
        for row in settled
        if row.kind in (KEPT, DEFAULT) and not any(_needs(shape, row) for shape in keep)
    ]
    waiting = {row.migration for row in settled if row.kind in (KEPT, DEFAULT) and row not in due}
    done = [row for row in settled if row.kind not in (KEPT, DEFAULT) and row.migration not in waiting]
    # From here on, none of this can be undone.
    commit(
        lambda current: current.forget(
            [row for row in current.changes if row in done and row.kind != MIGRATION]
        )
    )
    for change in due:
        commit(lambda current, change=change: _finish(current, change, tables))  # type: ignore[misc]
    commit(lambda current: current.forget([row for row in current.changes if row in done]))
    lines = [change.text for change in due]

    orphans = set.intersection(*lacked)
    if orphans and not any(reversal.obstacles(record, orphans, shape, tables) for shape in keep):
        added = reversal.additions(record, orphans)
        rows = {row.kind for row in record.changes if row.migration in orphans}
        is_used = any(shape.uses(row.table, row.column) for shape in keep for row in added)
        filled = (reversal.has_data(connection, tables.get(row.table), row.column) for row in added)
        abandons = accept_loss or not (DATA in rows or any(filled))
        if rows <= {MIGRATION, DATA}:  # the schema has no trace of them
            commit(
                lambda current: current.forget([row for row in current.changes if row.migration in orphans])
            )
        elif not is_used:
            commit(lambda current: _withdraw(current, orphans, abandons=abandons))
            lines += [
                f"{row.text} and its data, from {row.migration}, which was rolled back"
                for row in added
                if abandons
            ]
    return lines


def _needs(shape: Shape, change: Change) -> bool:
    is_used = shape.uses(change.table, change.column)
    return is_used if change.kind == KEPT else shape.uses(change.table) and not is_used


def _finish(record: Record, change: Change, tables: Catalog) -> None:
    if change.kind == KEPT:
        query(record.connection, change.removal())
        record.forget_about(change.table, change.column)
        return
    column = tables.get(change.table, Table()).columns.get(change.columns[0])
    if change in record.changes and column and column.default == change.new:  # or someone has set their own
        query(record.connection, f"{alter(change.table, change.columns[0])} DROP DEFAULT")
    record.forget([row for row in record.changes if row == change])


def _withdraw(record: Record, migrations: set[str], *, abandons: bool) -> None:
    query(record.connection, f"SET LOCAL statement_timeout = '{UNDO_SECONDS}s'")
    if abandons:
        reversal.abandon(record, migrations)
    else:
        reversal.turn(
            record, [p for p in reversal.undoable(record, migrations) if record.changes[p].kind != TYPE]
        )
