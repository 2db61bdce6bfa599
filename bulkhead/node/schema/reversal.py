"""Undoes the recorded changes that a release lacks, and redoes those that it has."""

from __future__ import annotations

import copy
import sys
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from django.apps import apps
from django.db import DatabaseError, transaction
from django.db.migrations.recorder import MigrationRecorder

from bulkhead.node.errors import Refusal
from bulkhead.node.schema import catalog
from bulkhead.node.schema import record as kinds
from bulkhead.node.schema.catalog import Catalog, Table, is_wider, query, quote, stored
from bulkhead.node.schema.locks import sqlstate
from bulkhead.node.schema.record import Change, Record
from bulkhead.node.schema.shape import Shape


def obstacles(record: Record, lacked: Collection[str], shape: Shape, tables: Catalog) -> list[int]:
    """The positions of the changes that keep the release from working."""
    trial, then = copy.copy(record), copy.deepcopy(tables)
    trial.changes = copy.deepcopy(record.changes)
    positions = undoable(record, lacked)
    for position in positions:  # gives each the names that the release knows
        trial.turn(trial.changes[position], then)
    return [
        p
        for p in positions
        if _is_obstacle(trial.changes[p], record.changes[p], shape, then, record.connection)
    ]


def undoable(record: Record, lacked: Collection[str]) -> list[int]:
    """The latest first."""
    return [p for p, row in enumerate(record.changes) if row.migration in lacked and not row.is_undone][::-1]


def redoable(record: Record, lacked: Collection[str]) -> list[int]:
    return [p for p, row in enumerate(record.changes) if row.migration not in lacked and row.is_undone]


def _is_obstacle(change: Change, now: Change, shape: Shape, tables: Catalog, connection: Any) -> bool:
    is_used = shape.uses(change.table, change.column)
    match change.kind:
        case kinds.RENAME | kinds.NEEDED:
            return is_used
        case kinds.TYPE:
            return is_used and not is_wider(change.old, change.new)
        case kinds.REQUIRED:
            column = tables.get(change.table, Table()).columns.get(change.columns[0])
            return is_used or (shape.uses(change.table) and column is not None and not column.default)
        case kinds.CONSTRAINT:
            applies = any(shape.uses(change.table, name) for name in change.columns) or not change.old
            return (shape.uses(change.table) and applies) or any(map(shape.uses, change.names))
        case kinds.KEPT if change.new and is_used:
            empty = f"SELECT 1 FROM {quote(now.table)} WHERE {quote(now.columns[0])} IS NULL LIMIT 1"
            return bool(query(connection, empty))
    return change.kind == kinds.DATA and bool(change.old)


def losses(change: Change) -> Iterator[str]:
    """What undoing this obstacle costs."""
    if change.kind == kinds.TYPE:
        types = f"from {change.new} to {change.old}"
        yield f"{change.table}.{change.column} is converted back {types}, which may change values"
    elif change.kind == kinds.KEPT:
        yield f"rows that were created since {change.migration} have no value in {change.text}"
    elif change.kind == kinds.DATA:
        earlier = "".join(change.names).partition(".")[2] or "zero"
        yield (
            f"{change.migration} ran {change.text}, which is not reversed: this release does not see what was"
            " written to the new columns. To reverse it instead, first run:"
            f" bulkhead app.run python manage.py migrate {change.app} {earlier}"
        )


def turn(record: Record, positions: Sequence[int], required: Collection[int] = ()) -> None:
    """Undoes or redoes the changes, in the caller's transaction. An undo that is not `required` may fail."""
    connection = record.connection
    if not positions:
        return
    tables = catalog.tables(connection)
    query(connection, "SET CONSTRAINTS ALL IMMEDIATE")
    for position in positions:
        change = record.changes[position]
        try:
            with transaction.atomic(connection.alias):
                if change.kind == kinds.REQUIRED and change.is_undone:
                    _fill(connection, change)
                for sql in record.turn(change, tables):
                    query(connection, sql)
        except DatabaseError as error:
            if not sqlstate(error).startswith(("22", "23", "2B", "42", "57014")):
                raise
            verb = "undo" if change.is_undone else "repeat"
            problem = f"cannot {verb} {change.text} ({change.migration}): {str(error).splitlines()[0]}"
            if verb == "repeat" or position in required or change.kind == kinds.RENAME:
                raise Refusal(f"{problem}; fix those rows, and try again") from None
            change.is_undone = False
            print(f"Skipped, because the release works without it: {problem}", file=sys.stderr)
    query(connection, "SET CONSTRAINTS ALL DEFERRED")
    record.save()


def _fill(connection: Any, change: Change) -> None:
    """Gives a value to the rows that an earlier release has inserted since the rollback."""
    table, column = quote(change.table), quote(change.columns[0])
    for model in apps.get_models():
        for field in (
            model._meta.local_concrete_fields if stored(model._meta.db_table) == change.table else ()
        ):
            if stored(field.column) == change.column and field.has_default():
                for (row,) in query(connection, f"SELECT ctid::text FROM {table} WHERE {column} IS NULL"):
                    value = field.get_db_prep_save(field.get_default(), connection)
                    query(connection, f"UPDATE {table} SET {column} = %s WHERE ctid = %s::tid", [value, row])
    if change.new:
        query(connection, f"UPDATE {table} SET {column} = {change.new} WHERE {column} IS NULL")


def additions(record: Record, migrations: Collection[str]) -> list[Change]:
    return [change for change in record.of_kind(kinds.ADDED) if change.migration in migrations]


def has_data(connection: Any, table: Table | None, column: str | None) -> bool:
    """Whether dropping the table, or its column, loses more than a default."""
    if not table or (column and column not in table.columns):
        return False
    real = table.columns[column] if column else next(iter(table.columns.values()))
    assert real.origin
    name, value = quote(real.origin[0]), quote(real.origin[1])
    differs = f"{value}::text IS DISTINCT FROM ({real.default or 'NULL'})::{real.origin[2]}::text"
    condition = f"{value} IS NOT NULL AND {differs}" if column else "true"
    return bool(query(connection, f"SELECT 1 FROM {name} WHERE {condition} LIMIT 1"))


def abandon(record: Record, migrations: Collection[str]) -> None:
    """Leaves the schema and django_migrations as if these migrations had never run."""
    turn(record, undoable(record, migrations))
    for change in reversed(additions(record, migrations)):
        query(record.connection, change.removal())
        record.forget_about(change.table, change.column)
    for change in record.of_kind(kinds.MIGRATION):
        for name in (change.migration, *change.names) if change.migration in migrations else ():
            MigrationRecorder(record.connection).record_unapplied(*name.split(".", 1))
    record.forget([change for change in record.changes if change.migration in migrations])
    record.save()
