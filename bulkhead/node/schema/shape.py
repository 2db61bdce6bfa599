"""What a release expects of the schema, and whether the schema has it."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from django.apps import apps
from django.db import router
from django.db.migrations.loader import MigrationLoader

from bulkhead.node.schema.catalog import Catalog, normal, stored

# Types of different families never fit. Within one, a table may differ from its migrations and still work.
FAMILIES = (
    r"text|citext|varchar[^[]*",
    r"smallint|integer|bigint|numeric[^[]*|double precision|real",
    r"timestamp.*zone",
    *("date", "boolean", "uuid", "jsonb?"),
)


@dataclass(frozen=True)
class Shape:
    # Each column's type. It is empty unless both the models and the migrations have that column.
    tables: dict[str, dict[str, str]]
    migrations: list[str]

    def uses(self, table: str, column: str | None = None) -> bool:
        return table in self.tables and (column is None or column in self.tables[table])

    def misfits(self, catalog: Catalog) -> Iterator[str]:
        for name, types in self.tables.items():
            if not any(types.values()) or "." in name:  # or in a schema outside the search path
                continue
            if name not in catalog:
                yield f"the table {name} does not exist"
                continue
            columns = catalog[name].columns
            for column, type_ in types.items():
                if type_ and column not in columns:
                    yield f"the column {name}.{column} does not exist"
                elif type_ and len({_family(type_), _family(columns[column].type)} - {None}) > 1:
                    yield f"{name}.{column} is {columns[column].type}, not {type_}"
            for column in columns:
                if column not in types and columns[column].is_required:
                    yield f"{name}.{column} needs a value, and the release does not know that column"


def describe(connection: Any) -> Shape:
    """This release's shape."""
    loader = MigrationLoader(None, ignore_no_migrations=True)
    migrated = _columns(connection, loader.project_state().apps, loader.migrated_apps)
    real = _columns(connection, apps, loader.migrated_apps)
    tables: dict[str, dict[str, str]] = {}
    for table, column in migrated | real:
        is_certain = real.get((table, column)) and migrated.get((table, column))
        tables.setdefault(table, {})[column] = migrated[table, column] if is_certain else ""
    replaced = [key for migration in loader.disk_migrations.values() for key in migration.replaces]
    return Shape(tables, sorted({".".join(key) for key in (*loader.disk_migrations, *replaced)}))


def _columns(connection: Any, registry: Any, labels: set[str]) -> dict[tuple[str, str], str]:
    columns: dict[tuple[str, str], str] = {}
    for model in registry.get_models(include_auto_created=True):
        meta = model._meta
        is_ours = (
            meta.app_label in labels
            and meta.can_migrate(connection)
            and router.allow_migrate_model(connection.alias, model)
        )
        for field in meta.local_concrete_fields:
            key = stored(meta.db_table), stored(field.column)
            columns[key] = (is_ours and normal(field.db_type(connection) or "")) or columns.get(key, "")
    return columns


def _family(type_: str) -> str | None:
    return next((family for family in FAMILIES if re.fullmatch(family, type_)), None)


def shapes(connection: Any, request: Mapping[str, Any]) -> tuple[Shape, list[Shape | None]]:
    """This release's shape, and those of the releases that the host has named."""
    own = Shape(**request["shape"]) if request.get("shape") else describe(connection)
    others = [Shape(**other) if other else None for other in request.get("others", ())]
    return own, others + [own] * bool(request.get("with_own"))
