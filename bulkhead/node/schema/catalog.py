"""The real schema, from PostgreSQL's catalog."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any, NamedTuple

RECORD = "bulkhead_pending"
TEXT = re.compile(r"text|citext|varchar(\(\d+\))?")
INTEGERS = ("smallint", "integer", "bigint")
_VISIBLE = (
    "t.relkind IN ('r', 'p', 'v', 'm', 'f') AND t.relnamespace <> 'pg_catalog'::regnamespace"
    f" AND pg_table_is_visible(t.oid) AND t.relname NOT IN ('{RECORD}', 'django_migrations')"
)
_COLUMNS = f"""
SELECT t.oid, t.relname, attname, attnum, format_type(atttypid, atttypmod), attnotnull,
       CASE WHEN attgenerated = '' THEN pg_get_expr(adbin, adrelid) END,
       attidentity <> '' OR attgenerated <> ''
FROM pg_class t JOIN pg_attribute ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped
LEFT JOIN pg_attrdef ON adrelid = t.oid AND adnum = attnum WHERE {_VISIBLE} ORDER BY t.oid, attnum"""
_PARTS = f"""
SELECT c.oid, t.oid, conname, contype::text, coalesce(conkey, '{{}}')::int[],
       pg_get_constraintdef(c.oid), confrelid
FROM pg_constraint c JOIN pg_class t ON t.oid = conrelid
WHERE contype IN ('p', 'u', 'c', 'f', 'x') AND conislocal AND {_VISIBLE}
UNION ALL
SELECT r.oid, t.oid, r.relname, CASE WHEN r.relkind = 'S' THEN 's' WHEN indisunique THEN 'U' ELSE 'i' END,
       array_agg(DISTINCT refobjsubid), coalesce(pg_get_indexdef(r.oid), ''), 0
FROM pg_depend JOIN pg_class r ON r.oid = objid JOIN pg_class t ON t.oid = refobjid
LEFT JOIN pg_index ON indexrelid = r.oid
WHERE classid = 'pg_class'::regclass AND refclassid = classid AND deptype IN ('a', 'i')
  AND (r.relkind = 'S' OR indisvalid) AND NOT r.relispartition AND {_VISIBLE}
GROUP BY r.oid, t.oid, indisunique ORDER BY 1"""
# Before PostgreSQL 15, the column itself has the dependency, and not its expression.
GENERATED_FROM = """
SELECT generated.attname FROM pg_attribute source
JOIN pg_depend ON refobjid = source.attrelid AND refobjsubid = source.attnum
LEFT JOIN pg_attrdef ON classid = 'pg_attrdef'::regclass AND pg_attrdef.oid = objid
JOIN pg_attribute generated
  ON generated.attrelid = source.attrelid AND generated.attnum = coalesce(adnum, objsubid)
WHERE source.attrelid = to_regclass(%s) AND source.attname = %s
  AND generated.attgenerated <> '' AND generated.attnum <> source.attnum"""


@dataclass
class Column:
    type: str
    not_null: bool = False
    default: str | None = None
    is_automatic: bool = False  # an identity or generated column
    number: int = 0
    origin: tuple[str, str, str] | None = None  # its table, name and type now, whatever a rehearsal changes
    is_used: bool = False  # by a running release

    @property
    def is_required(self) -> bool:
        """Whether an INSERT must name it."""
        return self.not_null and self.default is None and not self.is_automatic


@dataclass
class Table:
    oid: int = 0  # 0 if a rehearsal has created it
    columns: dict[str, Column] = field(default_factory=dict)
    is_used: bool = False

    def names(self, numbers: list[int]) -> list[str]:
        return [name for name, column in self.columns.items() if column.number in numbers]


class Part(NamedTuple):
    """A table's constraint, index or sequence."""

    oid: int
    table: int
    name: str
    kind: str  # pg_constraint's contype, or: i an index, U a unique index, s a sequence
    numbers: list[int]  # of its columns
    definition: str
    target: int  # the table that a foreign key refers to

    @property
    def is_constraint(self) -> bool:
        return self.kind in "pucfx"

    def create(self, table: str) -> str:
        add = f"ALTER TABLE {quote(table)} ADD CONSTRAINT {quote(self.name)} "
        return add + self.definition if self.is_constraint else self.definition

    def drop(self, table: str) -> str:
        owner = f"ALTER TABLE {quote(table)} DROP CONSTRAINT" if self.is_constraint else "DROP INDEX"
        return f"{owner} IF EXISTS {quote(self.name)}"

    def rename(self, table: str, name: str) -> str:
        if self.is_constraint:
            return f"ALTER TABLE {quote(table)} RENAME CONSTRAINT {quote(self.name)} TO {quote(name)}"
        return f"ALTER TABLE {quote(self.name)} RENAME TO {quote(name)}"

    def on_delete(self, action: str) -> Part:
        """This foreign key with an action of the database, for a release that does not know it."""
        pattern = r"( ON DELETE (SET \w+|\w+))?(?=( DEFERRABLE.*)?( NOT VALID)?$)"
        return self._replace(definition=re.sub(pattern, f" ON DELETE {action}", self.definition, count=1))


Catalog = dict[str, Table]


def query(connection: Any, sql: str, parameters: Any = None) -> list[Any]:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters)
        return list(cursor.fetchall()) if cursor.description else []


def quote(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def alter(table: str, column: str) -> str:
    return f"ALTER TABLE {quote(table)} ALTER COLUMN {quote(column)}"


def stored(name: str) -> str:
    """A model's table or column as PostgreSQL names it."""
    return name.strip('"').encode()[:63].decode(errors="ignore")


def tables(connection: Any) -> Catalog:
    catalog: Catalog = {}
    for oid, table, name, number, type_, not_null, default, is_automatic in query(connection, _COLUMNS):
        column = Column(normal(type_), not_null, default, is_automatic, number, (table, name, normal(type_)))
        catalog.setdefault(table, Table(oid)).columns[name] = column
    return catalog


def parts(connection: Any) -> list[Part]:
    return [Part(*row) for row in query(connection, _PARTS)]


def normal(type_: str) -> str:
    """One spelling for Django's and PostgreSQL's name of a type."""
    return type_.replace("character varying", "varchar").replace(", ", ",")


def is_relabelled(old: str, new: str) -> bool:
    """Whether the new type only has a higher limit, so that PostgreSQL rewrites nothing."""
    (kind, *before), (new_kind, *after) = (re.findall(r"[^(),]+", type_) for type_ in (old, new))
    if "[" in old + new or {kind, new_kind} not in ({"varchar"}, {"varchar", "text"}, {"numeric"}):
        return old == new
    return not after or (bool(before) and int(after[0]) >= int(before[0]) and before[1:] == after[1:])


def is_wider(old: str, new: str) -> bool:
    """Whether code for the old type also works with the new one."""
    if old in INTEGERS and new in INTEGERS:
        return INTEGERS.index(new) >= INTEGERS.index(old)
    return is_relabelled(old, new)
