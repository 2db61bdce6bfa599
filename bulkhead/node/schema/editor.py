"""A mix-in for Django's schema editor that keeps defaults, columns and tables for the previous release."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from django.db import transaction

from bulkhead.node.schema import catalog
from bulkhead.node.schema.catalog import alter, query, quote, stored
from bulkhead.node.schema.journal import Journal
from bulkhead.node.schema.locks import Waiter
from bulkhead.node.schema.record import ASIDE, DEFAULT, KEPT, RENAME, Change, aside, label
from bulkhead.node.schema.rehearsal import Decisions, has_db_default, literal_default

if TYPE_CHECKING:
    from django.db.backends.postgresql.schema import DatabaseSchemaEditor as Base
else:
    Base = object

CONCURRENT_INDEX = re.compile(r'INDEX CONCURRENTLY (?:IF (?:NOT )?EXISTS )?("[^"]+"|\w+)', re.IGNORECASE)


class KeepingEditor(Base):  # type: ignore[misc]
    journal: Journal
    decisions: Decisions
    waiter: Waiter | None  # None for a command that runs by hand
    is_backwards: bool

    def execute(self, sql: Any, params: Any = ()) -> None:
        execute = super().execute
        if not self.waiter or self.collect_sql:
            execute(sql, params)
            return
        if index := CONCURRENT_INDEX.search(str(sql)):  # an interrupted build leaves an invalid index
            invalid = "SELECT 1 FROM pg_index WHERE indexrelid = to_regclass(%s) AND NOT indisvalid"
            if "CREATE" in str(sql).upper() and query(self.connection, invalid, [index[1]]):
                self.execute(f"DROP INDEX CONCURRENTLY {index[1]}", None)
        self.waiter.run(lambda: execute(sql, params), blocks_others=not index)

    def create_model(self, model: Any) -> None:
        table = stored(model._meta.db_table)
        if not self._reinstate(table, None):
            self._make_room(table)
            return super().create_model(model)  # type: ignore[no-any-return]
        for through in _through_models(model):
            self.create_model(through)
        return None

    def delete_model(self, model: Any) -> None:
        table = stored(model._meta.db_table)
        if self._decision("remove", table) is None:
            return super().delete_model(model)  # type: ignore[no-any-return]
        for through in _through_models(model):
            self.delete_model(through)
        return self._together(lambda: self._keep(table, None, ""))

    def alter_db_table(self, model: Any, old_db_table: str, new_db_table: str) -> None:
        if old_db_table != new_db_table:
            self._make_room(stored(new_db_table))
            super().alter_db_table(model, old_db_table, new_db_table)
            self.journal.flush()

    def add_field(self, model: Any, field: Any) -> None:
        add = super().add_field
        if not field.column:
            return add(model, field)  # type: ignore[no-any-return]
        table, column = stored(model._meta.db_table), stored(field.column)
        if self._reinstate(table, column):
            return None
        self._make_room(table, column)
        return self._with_default(table, field, lambda: add(model, field))

    def remove_field(self, model: Any, field: Any) -> None:
        table, column = stored(model._meta.db_table), stored(field.column or "")
        if not column or (default := self._decision("remove", table, column)) is None:
            return super().remove_field(model, field)  # type: ignore[no-any-return]
        return self._together(lambda: self._keep(table, column, default))

    def _alter_field(self, model: Any, old: Any, new: Any, old_type: str, new_type: str, *rest: Any) -> None:
        table, before, after = stored(model._meta.db_table), stored(old.column), stored(new.column)
        alter_field = super()._alter_field
        if before != after:
            self._make_room(table, after)

        def change() -> None:
            kept = self.journal.record.find(DEFAULT, table, before)
            if kept and (old_type != new_type or new.unique or has_db_default(new)):
                self.execute(f"{alter(table, before)} DROP DEFAULT", None)
                self.journal.record.forget([kept])
            if old.unique and (old_type != new_type or not new.unique or old.primary_key != new.primary_key):
                self._release(table)
            if old_type != new_type:
                self._drop_kept_generated(table, before)
            alter_field(model, old, new, old_type, new_type, *rest)
            if before != after:
                self.journal.flush()

        self._with_default(table, new, change)

    def _decision(self, verb: str, table: str, column: str | None = None) -> str | None:
        queue = self.decisions.get((verb, table, column))
        return queue.pop(0) if queue else None

    def _together(self, action: Callable[[], None]) -> None:
        """In one transaction with its record, also in a migration that is not atomic."""
        self.journal.flush()
        deferred = list(self.deferred_sql)
        if self.connection.in_atomic_block or not self.waiter:
            return action()

        def attempt() -> None:
            with transaction.atomic(self.connection.alias):
                self.journal.reload()
                self.deferred_sql[:] = deferred
                action()

        return self.waiter.run(attempt)

    def _with_default(self, table: str, field: Any, action: Callable[[], None]) -> None:
        column = stored(field.column)
        if not callable(field.default) or not field.has_default():
            self.journal.fills[table, column] = literal_default(self, field) or ""
        if not (default := self._decision("default", table, column)):
            return action()

        def act_and_keep() -> None:
            action()
            self.execute(f"{alter(table, column)} SET DEFAULT {default}", None)
            record, real = self.journal.record, catalog.tables(self.connection)[table].columns[column]
            record.forget(list(filter(None, [record.find(DEFAULT, table, column)])))
            self.journal.add(
                Change(DEFAULT, f"the default of {table}.{column}", table, [column], new=real.default or "")
            )
            self.journal.flush()

        return self._together(act_and_keep)

    def _keep(self, name: str, column: str | None, default: str) -> None:
        """Leaves a column or table in place, so that it is in nobody's way."""
        table, record = self.journal.tables.get(name), self.journal.record
        if not table or (column and column not in table.columns):  # a data step has dropped it
            return
        kept = Change(KEPT, label(name, column), name, [column] if column else [])
        if column:
            real = table.columns[column]
            if earlier := record.find(DEFAULT, name, column):
                record.forget([earlier])
                # The journal has counted it as optional, and must not record NOT NULL as a new change.
                real.not_null = catalog.tables(self.connection)[name].columns[column].not_null
            if default and not real.default:
                self.execute(f"{alter(name, column)} SET DEFAULT {default}", None)
            elif real.is_required:
                self.execute(f"{alter(name, column)} DROP NOT NULL", None)
                kept.new = "lacks values"
        for part in self.journal.parts:
            columns = table.names(part.numbers)
            if part.table != table.oid or (column and column not in columns):
                continue
            if part.kind == "f":
                first = record.find(KEPT, name, columns[0])
                cascades = not column and (table.columns[columns[0]].not_null or (first and first.new))
                lenient = part.on_delete("CASCADE" if cascades else "SET NULL")._replace(name=aside())
                valid = "" if "NOT VALID" in part.definition else " NOT VALID"  # it was, so skip the scan
                for sql in (
                    _check_now(part.name),
                    part.drop(name),
                    lenient.create(name) + valid,
                    _check_now(lenient.name),
                ):
                    self.execute(sql, None)
            elif column and (len(columns) > 1 or part.kind == "c"):  # its default may not satisfy them
                self.execute(part.drop(name), None)
            elif not part.name.startswith(ASIDE):
                self.execute(part.rename(name, aside()), None)
        self.deferred_sql[:] = [sql for sql in self.deferred_sql if not _refers(sql, name, column)]
        self.journal.add(kept)
        self.journal.flush(part_of=kept.text)

    def _make_room(self, table: str, column: str | None = None) -> None:
        """Renames what is kept under a name that a migration wants."""
        if self.journal.record.find(KEPT, table, column):
            self.execute(
                f"ALTER TABLE {quote(table)} RENAME {quote(column) if column else ''} TO {aside()}", None
            )
            self.journal.flush()

    def _release(self, table: str) -> None:
        """Drops the kept foreign keys to a table whose key changes."""
        names = {table.oid: name for name, table in self.journal.tables.items()}
        for part in self.journal.parts:
            if names.get(part.target) == table and part.name.startswith(ASIDE):
                self.execute(part.drop(names[part.table]), None)

    def _drop_kept_generated(self, table: str, source: str) -> None:
        """PostgreSQL keeps the type of their source. They have no data of their own."""
        for (column,) in query(self.connection, catalog.GENERATED_FROM, [quote(table), source]):
            if kept := self.journal.record.find(KEPT, table, column):
                self.execute(kept.removal(), None)

    def _reinstate(self, table: str, column: str | None) -> bool:
        """Going backwards, puts what was kept into service again, with its data."""
        text, record = label(table, column), self.journal.record
        ours = [
            row for row in record.changes if self.is_backwards and row.migration == self.journal.migration
        ]
        kept = next((row for row in ours if row.kind == KEPT and row.text == text), None)
        if not kept:
            return False
        self.journal.flush()
        if (kept.column or kept.table) != (column or table):
            rename = Change(
                RENAME, "", kept.table, kept.columns, old=column or table, new=kept.column or kept.table
            )
            for sql in record.turn(rename, self.journal.tables):
                self.execute(sql, None)
        for row in reversed(ours):
            if row.part_of == text:
                self.execute(row.undo, None)
        record.forget([kept, *(row for row in ours if row.part_of == text)])
        self.journal.flush()
        return True


@contextlib.contextmanager
def keeping(
    journal: Journal, decisions: Decisions, waiter: Waiter | None, *, is_backwards: bool = False
) -> Any:
    """Makes it the connection's editor, on top of the backend's own."""
    connection, own = journal.connection, journal.connection.SchemaEditorClass
    queues = {key: list(queue) for key, queue in decisions.items()}
    state = {"journal": journal, "decisions": queues, "waiter": waiter, "is_backwards": is_backwards}
    connection.SchemaEditorClass = type(own.__name__, (KeepingEditor, own), state)
    try:
        yield
    finally:
        connection.SchemaEditorClass = own


def _through_models(model: Any) -> list[Any]:
    throughs = (field.remote_field.through for field in model._meta.local_many_to_many)
    return [through for through in throughs if through._meta.auto_created]


def _check_now(constraint: str) -> str:
    """PostgreSQL alters no table that has deferred checks outstanding."""
    return f"SET CONSTRAINTS {quote(constraint)} IMMEDIATE"


def _refers(sql: Any, table: str, column: str | None) -> bool:
    if isinstance(sql, str):
        return False
    return bool(sql.references_column(table, column) if column else sql.references_table(table))
