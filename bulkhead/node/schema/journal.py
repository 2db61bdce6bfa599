"""Records what a migration really changes, by comparing the catalog before and after."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from django.db import transaction

from bulkhead.node.schema import catalog
from bulkhead.node.schema import record as kinds
from bulkhead.node.schema.catalog import Catalog, Column, Part, Table, alter, quote
from bulkhead.node.schema.record import Change, Record, label


class Journal:
    def __init__(self, connection: Any, migration: str, restore_point: str | None) -> None:
        """Without a restore point it adds nothing to the record, and only follows renames and drops."""
        self.connection, self.migration, self.restore_point = connection, migration, restore_point
        self.fills: dict[tuple[str, str], str] = {}  # the value that each column's existing rows got
        self.reload()

    def reload(self) -> None:
        self.record = Record(self.connection)
        self.tables = self._without_kept_defaults(catalog.tables(self.connection))
        self.parts = catalog.parts(self.connection)

    def add(self, change: Change, part_of: str = "") -> None:
        if self.restore_point:
            change.migration, change.created, change.part_of = self.migration, self.restore_point, part_of
            self.record.changes.append(change)

    def flush(self, part_of: str = "") -> None:
        """Saves the changes since the last call."""
        tables, parts = catalog.tables(self.connection), catalog.parts(self.connection)
        before = {table.oid: (name, table) for name, table in self.tables.items()}
        after = {table.oid: (name, table) for name, table in tables.items()}
        pairs = _pairs(self.parts, parts)
        # In the order in which they can be redone: the first two steps have the old names.
        changes = list(self._dropped(before, after, {old.oid for old in pairs.values()}))
        for change in changes:
            self.add(change, part_of)
        self._renames(
            None, {oid: name for oid, (name, _) in before.items()}, {o: n for o, (n, _) in after.items()}
        )
        for oid in before.keys() & after.keys():
            self._renames(after[oid][0], _numbered(before[oid][1]), _numbered(after[oid][1]))
        self._without_kept_defaults(tables)
        for oid, (name, table) in after.items():
            for change in self._columns(name, before[oid][1] if oid in before else None, table):
                self.add(change, part_of)
        for part in parts:
            name, old = after[part.table][0], pairs.get(part.oid)
            if old and old.name != part.name:
                text, names = f"the name of {part.name}", after[part.table][1].names(part.numbers)
                undo, redo = part.rename(name, old.name), old.rename(name, part.name)
                self.add(Change(kinds.INDEX, text, name, names, undo, redo), part_of)
            elif not old and part.kind != "s" and (part.table in before or part.kind == "f"):
                self.add(self._created(part, after, is_kept=bool(part_of)), part_of)
        self.tables, self.parts = tables, parts
        with transaction.atomic(self.connection.alias):
            self.record.save()

    def _without_kept_defaults(self, tables: Catalog) -> Catalog:
        """Such a column counts as optional, until it loses that default."""
        for change in self.record.of_kind(kinds.DEFAULT):
            if column := tables.get(change.table, Table()).columns.get(change.columns[0]):
                column.default, column.not_null = None, False
        return tables

    def _dropped(
        self, before: dict[int, Any], after: dict[int, Any], remaining: set[int]
    ) -> Iterator[Change]:
        for oid, (name, table) in before.items():
            if oid not in after:
                self.record.forget_about(name)
                continue
            gone = _numbered(table).keys() - _numbered(after[oid][1]).keys()
            for column in table.names(list(gone)):
                self.record.forget_about(name, column)
            for part in self.parts:
                is_dropped = part.table == oid and part.oid not in remaining and part.kind != "s"
                if is_dropped and not gone & set(part.numbers) and part.target in (0, *after):
                    kind, text = (
                        kinds.INDEX if part.kind == "i" else kinds.LOOSER,
                        f"the removal of {part.name}",
                    )
                    yield Change(
                        kind, text, name, table.names(part.numbers), part.create(name), part.drop(name)
                    )

    def _renames(self, table: str | None, before: dict[int, str], after: dict[int, str]) -> None:
        for key in before.keys() & after.keys():
            old, new = before[key], after[key]
            if old != new:
                before.update({other: old for other, name in before.items() if name == new} | {key: new})
                self.record.follow(table, old, new)
                text = f"the rename of {label(table or old, table and old)} to {new}"
                self.add(Change(kinds.RENAME, text, table or new, [new] if table else [], old=old, new=new))

    def _columns(self, name: str, before: Table | None, after: Table) -> Iterator[Change]:
        if before is None:
            yield Change(kinds.ADDED, label(name), name)
            return
        earlier = {column.number: column for column in before.columns.values()}
        for column, new in after.columns.items():
            old = earlier.get(new.number)
            if old is None:
                yield Change(kinds.ADDED, label(name, column), name, [column])
                old = Column(new.type, new.not_null and not new.is_required, new.default)
            for kind, text, undo, redo, values in self._differences(name, column, old, new):
                sql = (f"{alter(name, column)} {action}" for action in (undo, redo))
                yield Change(kind, f"{text} of {name}.{column}", name, [column], *sql, *values)  # type: ignore[arg-type]

    def _differences(self, table: str, column: str, old: Column, new: Column) -> Iterator[tuple[Any, ...]]:
        if old.type != new.type:
            undo, redo = (f"TYPE {side.type} USING {quote(column)}::{side.type}" for side in (old, new))
            if catalog.is_wider(old.type, new.type):
                undo = f"TYPE {old.type}"  # fails instead of cutting values
            yield kinds.TYPE, "the new type", undo, redo, (old.type, new.type)
        if old.default != new.default:
            undo, redo = (
                f"SET DEFAULT {side.default}" if side.default else "DROP DEFAULT" for side in (old, new)
            )
            yield kinds.LOOSER if new.default else kinds.NEEDED, "the change of the default", undo, redo, ()
        if new.not_null and not old.not_null:
            fill = self.fills.get((table, column), "")
            yield kinds.REQUIRED, "NOT NULL", "DROP NOT NULL", "SET NOT NULL", ("", fill)
        elif old.not_null and not new.not_null:
            yield kinds.LOOSER, "the removal of NOT NULL", "SET NOT NULL", "DROP NOT NULL", ()

    def _created(self, part: Part, tables: dict[int, Any], *, is_kept: bool) -> Change:
        name, table = tables[part.table]
        columns, create, drop = table.names(part.numbers), part.create(name), part.drop(name)
        if part.kind == "i" or is_kept:
            kind = kinds.INDEX if part.kind == "i" else kinds.LOOSER
            return Change(kind, f"the index {part.name}", name, columns, drop, create)
        change = Change(kinds.CONSTRAINT, f"the constraint {part.name}", name, columns, drop, create)
        is_field_check = part.kind == "c" and part.name.endswith("_check") and len(columns) == 1
        is_filled = any(table.columns[c].default or self.record.find(kinds.DEFAULT, name, c) for c in columns)
        is_unique = part.kind in "uU" and "NULLS NOT DISTINCT" not in part.definition
        if is_field_check or part.kind == "f" or (is_unique and not is_filled):
            change.old = "ignores NULL"
        if part.target in tables and " ON DELETE " not in part.definition:
            change.names = [tables[part.target][0]]
            new = [row for row in self.record.of_kind(kinds.ADDED) if row.created == self.restore_point]
            # The rows stay after a rollback, so the database must do what the release's on_delete did.
            if owner := next((r for r in new if r.table == name and r.column in (None, columns[0])), None):
                cascades = owner.column is None and table.columns[columns[0]].not_null
                lenient = part.on_delete("CASCADE" if cascades else "SET NULL")
                change.undo, change.redo = f"{drop}; {lenient.create(name)}", f"{drop}; {create}"
        return change


def _numbered(table: Table) -> dict[int, str]:
    return {column.number: name for name, column in table.columns.items()}


def _pairs(before: list[Part], after: list[Part]) -> dict[int, Part]:
    """What each part was before. Django and PostgreSQL rebuild some whenever their column is altered."""

    def identity(part: Part) -> tuple[Any, ...]:
        if part.kind == "f":
            return part.table, *part.numbers, part.target, " ON DELETE " in part.definition and part.name
        return part.table, part.name, part.definition

    old = {part.oid: part for part in before}
    gone = {identity(old[oid]): old[oid] for oid in old.keys() - {part.oid for part in after}}
    pairs = {part.oid: old.get(part.oid) or gone.get(identity(part)) for part in after}
    return {oid: part for oid, part in pairs.items() if part}
