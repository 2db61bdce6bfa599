"""Finishes what deploys have left pending, once no release needs it any more."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from django.db import transaction

from bulkhead.node.schema import catalog, locks, reversal
from bulkhead.node.schema.catalog import RECORD, Catalog, Table, alter, is_wider, query
from bulkhead.node.schema.record import DATA, DEFAULT, KEPT, MIGRATION, TYPE, Change, Record
from bulkhead.node.schema.shape import Shape

LOCK_SECONDS = 20
UNDO_SECONDS = 2  # an index or a constraint that takes longer to restore would stall the site
Step = tuple[list[str], Callable[[Record], object]]  # what it drops, and how


def clean_up(connection: Any, keep: Sequence[Shape], *, dry_run: bool, accept_loss: bool) -> list[str]:
    """Returns a line for each thing that it drops."""
    if not keep or not Record(connection).changes:
        return []
    if not dry_run:
        locks.take_turn(connection)
    record, tables = Record(connection), catalog.tables(connection)
    lacked = [record.lacked_by(shape, tables) for shape in keep]
    steps = [
        *_settle(record, set.union(*lacked), keep, tables),
        *_withdraw(record, set.intersection(*lacked), keep, tables, accept_loss=accept_loss),
    ]
    locked = {RECORD, *(change.table for change in record.changes)}
    waiter = locks.Waiter(connection, locked, time.time() + LOCK_SECONDS, retries=True)

    def commit(step: Callable[[Record], object]) -> None:
        """Each has its own transaction, so that no lock is held during the wait for another."""
        with transaction.atomic(connection.alias):
            step(current := Record(connection))
            current.save()

    for _, step in () if dry_run else steps:
        waiter.run(partial(commit, step))
    return [line for lines, _ in steps for line in lines]


def _settle(record: Record, lacked: set[str], keep: Sequence[Shape], tables: Catalog) -> Iterator[Step]:
    """For the migrations that every release has."""
    unsettled = lacked | {row.migration for row in record.changes if row.is_undone}
    for change in record.of_kind(KEPT, DEFAULT):
        if change.migration in unsettled:
            continue
        if any(_needs(shape, change) for shape in keep):
            lacked = lacked | {change.migration}
        else:
            yield [change.text], partial(_finish, change=change, tables=tables)
    if done := [row for row in record.changes if row.migration not in unsettled | lacked]:
        yield [], partial(_forget, migrations={row.migration for row in done})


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


def _forget(record: Record, migrations: set[str]) -> None:
    record.forget([row for row in record.changes if row.migration in migrations])


def _withdraw(
    record: Record, orphans: set[str], keep: Sequence[Shape], tables: Catalog, *, accept_loss: bool
) -> Iterator[Step]:
    """For the migrations that no release has any more. Data stays, unless its loss is accepted."""
    added = reversal.additions(record, orphans)
    is_used = any(shape.uses(row.table, row.column) for shape in keep for row in added)
    if not orphans or is_used or any(reversal.obstacles(record, orphans, shape, tables) for shape in keep):
        return
    kinds = {row.kind for row in record.changes if row.migration in orphans}
    filled = (reversal.has_data(record.connection, tables.get(row.table), row.column) for row in added)
    lines = [f"{row.text}, from {row.migration}, which was rolled back" for row in added]
    if kinds <= {MIGRATION, DATA}:  # the schema has no trace of them
        yield [], partial(_forget, migrations=orphans)
    elif accept_loss:
        yield lines, partial(reversal.abandon, migrations=orphans)
    elif any(row.migration in orphans and not row.is_undone for row in record.of_kind(MIGRATION)):
        is_lossless = DATA not in kinds and not any(filled)
        yield lines * is_lossless, partial(_undo_briefly, migrations=orphans, abandons=is_lossless)


def _undo_briefly(record: Record, migrations: set[str], *, abandons: bool) -> None:
    query(record.connection, f"SET LOCAL statement_timeout = '{UNDO_SECONDS}s'")
    rows = {position: record.changes[position] for position in reversal.undoable(record, migrations)}
    reversal.turn(record, [p for p, row in rows.items() if row.kind != TYPE or is_wider(row.old, row.new)])
    if abandons and not reversal.undoable(record, migrations):
        reversal.abandon(record, migrations)
