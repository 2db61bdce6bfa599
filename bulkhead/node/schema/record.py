"""The table bulkhead_pending: what recent migrations have changed and kept, and how to undo each change.

This is stored data. A later version must read every field of Change.
"""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass, field
from typing import Any

from bulkhead.node.schema.catalog import RECORD, Catalog, Table, query, quote
from bulkhead.node.schema.shape import Shape

MIGRATION = "migration"  # `old`: its parent; `new`: set when it is complete; `names`: those that it replaces
KEPT = "kept"  # a column or table; `new`: set if the previous release needs a value that new rows lack
DEFAULT = "default"  # kept for a new column; `new`: the expression
ADDED = "added"  # a column or table
RENAME = "rename"  # of a column or table, from `old` to `new`
TYPE = "type"  # from `old` to `new`
REQUIRED = "required"  # NOT NULL; `new`: a value for the rows that have none
CONSTRAINT = "constraint"  # a new one; `names`: the table that it refers to; `old`: set if it ignores NULL
NEEDED = "needed"  # any other change that a release with this column or table cannot live with
INDEX = "index"  # created, dropped or renamed
LOOSER = "looser"  # a change that earlier releases can live with
DATA = "data"  # `old`: set if the deploy has retired a column or table; `new`: if it has changed the schema
ASIDE = "bulkhead_kept_"  # starts the name of what had to give up its own
COLUMN_ACTION = re.compile(
    r'ALTER TABLE ".+?" ALTER COLUMN ".+?" (SET|DROP) (?:NOT NULL|DEFAULT(.*))', re.DOTALL
)


@dataclass
class Change:
    kind: str
    text: str
    # These two follow every later rename. SQL has the names of its own time, so it runs in order.
    table: str = ""
    columns: list[str] = field(default_factory=list)
    undo: str = ""
    redo: str = ""
    old: str = ""
    new: str = ""
    names: list[str] = field(default_factory=list)
    part_of: str = ""  # the text of the KEPT change that it belongs to
    migration: str = ""
    created: str = ""  # the restore point
    is_undone: bool = False

    @property
    def column(self) -> str | None:
        return self.columns[0] if self.columns else None

    @property
    def app(self) -> str:
        return self.migration.partition(".")[0]

    @property
    def description(self) -> str:
        """For `bulkhead status`. Empty if it leaves no trace in the schema."""
        if self.kind == MIGRATION and self.is_undone:
            return f"what {self.migration} added before it was rolled back"
        return self.text if self.kind in (KEPT, DEFAULT) else ""

    def removal(self) -> str:
        if self.column is None:
            return f"DROP TABLE IF EXISTS {quote(self.table)} CASCADE"
        return f"ALTER TABLE IF EXISTS {quote(self.table)} DROP IF EXISTS {quote(self.column)} CASCADE"


def aside() -> str:
    return ASIDE + secrets.token_hex(5)


def label(table: str, column: str | None = None) -> str:
    return f"the column {table}.{column}" if column else f"the table {table}"


class Record:
    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self.exists = query(connection, f"SELECT to_regclass('{RECORD}') IS NOT NULL")[0][0]
        rows = query(connection, f"SELECT change FROM {RECORD} ORDER BY id") if self.exists else []
        self.changes = [Change(**json.loads(row[0])) for row in rows]

    def save(self) -> None:
        """Call it in the transaction of the changes."""
        if self.exists:
            query(self.connection, f"DELETE FROM {RECORD}" if self.changes else f"DROP TABLE {RECORD}")
        elif self.changes:
            columns = "description text, migration text, created timestamptz, change text"
            query(self.connection, f"CREATE TABLE {RECORD} (id integer PRIMARY KEY, {columns})")
        self.exists = bool(self.changes)
        values = [
            value
            for number, change in enumerate(self.changes)
            for value in (
                number,
                change.description,
                change.migration,
                change.created,
                json.dumps(asdict(change)),
            )
        ]
        if values:
            rows = ", ".join(["(%s, %s, %s, %s::timestamptz, %s)"] * len(self.changes))
            query(self.connection, f"INSERT INTO {RECORD} VALUES {rows}", values)

    def of_kind(self, *kinds: str) -> list[Change]:
        return [change for change in self.changes if change.kind in kinds]

    def find(self, kind: str, table: str, column: str | None = None) -> Change | None:
        return next((row for row in self.of_kind(kind) if (row.table, row.column) == (table, column)), None)

    def forget(self, changes: Collection[Change]) -> None:
        gone = set(map(id, changes))
        self.changes = [change for change in self.changes if id(change) not in gone]

    def forget_about(self, table: str, column: str | None = None) -> None:
        """For a column or table that is gone."""
        rows = (change for change in self.changes if change.table == table)
        self.forget([change for change in rows if column is None or column in change.columns])

    def lacked_by(self, shape: Shape, catalog: Catalog) -> set[str]:
        """The recorded migrations that the release does not have. Nobody has one that failed halfway."""
        rows, known = self.of_kind(MIGRATION), set(shape.migrations)
        lacked = [row for row in rows if row.migration not in known]
        # A release that lacks their parents too, and yet fits, has squashed or reset its migrations.
        apps = {name.partition(".")[0] for name in known} - {row.app for row in rows if row.is_undone}
        parents = {"", *known, *(row.migration for row in rows)}
        reset = {row.app for row in lacked if row.old not in parents} & apps
        if reset and not any(shape.misfits(catalog)):
            lacked = [row for row in lacked if row.app not in reset]
        return {row.migration for row in (*lacked, *(row for row in rows if not row.new))}

    def follow(self, table: str | None, old: str, new: str) -> None:
        """Exchanges two names of columns, or without `table` of tables."""
        other = {old: new, new: old}
        for change in self.changes:
            if table is None:
                change.table = other.get(change.table, change.table)
                change.names = [other.get(name, name) for name in change.names]
            elif change.table == table:
                change.columns = [other.get(name, name) for name in change.columns]

    def turn(self, change: Change, catalog: Catalog) -> list[str]:
        """The SQL that undoes a change, or redoes an undone one. Updates the record and `catalog` for it."""
        change.is_undone = not change.is_undone
        if change.kind == RENAME:
            old, new = (change.new, change.old) if change.is_undone else (change.old, change.new)
            return list(self._rename(change.table if change.columns else None, old, new, catalog))
        sql = change.undo if change.is_undone else change.redo
        if column := catalog.get(change.table, Table()).columns.get(change.column or ""):
            if change.kind == TYPE:
                column.type = change.old if change.is_undone else change.new
            elif action := COLUMN_ACTION.fullmatch(sql):
                verb, default = action.groups()
                if default is None:
                    column.not_null = verb == "SET"
                else:
                    column.default = default.strip() or None
        return [sql] if sql else []

    def _rename(self, table: str | None, old: str, new: str, catalog: Catalog) -> Iterator[str]:
        """If something that was added since has the name, the two trade names."""
        if table and table not in catalog:
            return
        named: dict[str, Any] = catalog[table].columns if table else catalog
        if old not in named:
            return
        spare = aside()
        for source, target in ((new, spare), (old, new), (spare, old)):
            if source in named:
                named[target] = named.pop(source)
                subject = f"{quote(table)} RENAME {quote(source)}" if table else f"{quote(source)} RENAME"
                yield f"ALTER TABLE {subject} TO {quote(target)}"
        self.follow(table, old, new)
