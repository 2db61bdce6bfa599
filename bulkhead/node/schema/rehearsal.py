"""Plays migrations on a copy of the catalog, to see what they would do to the running release."""

from __future__ import annotations

import datetime
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

import sqlparse
from django.db import migrations, models, router
from django.utils import timezone

from bulkhead.node.schema import costs
from bulkhead.node.schema.catalog import Catalog, Column, Table, is_relabelled, normal, parts, stored
from bulkhead.node.schema.record import DATA, NEEDED, Change, label

if TYPE_CHECKING:
    from django.db.backends.postgresql.schema import DatabaseSchemaEditor as Base
else:
    Base = object

# For the real editor, by verb, table and column: the default to set, "" for none, or None to keep nothing.
Decisions = dict[tuple[str, str, str | None], list[str | None]]
CLOCKS = (timezone.now, timezone.localdate, datetime.datetime.now, datetime.date.today)
# For a kept column that is required and has no default, by its type.
BLANKS = (
    (r".*\[\d*\]|jsonb", "'{}'"),
    (r"text|citext|varchar.*|bytea", "''"),
    (r"smallint|integer|bigint|numeric.*|double precision|boolean|interval", "'0'"),
    (r"date|time.*", "statement_timestamp()"),
)
HARMLESS_SQL = re.compile(
    r"(CREATE (INDEX|EXTENSION|COLLATION|SEQUENCE|STATISTICS)|COMMENT ON|ANALYZE|ALTER INDEX|SET|RESET) .*"
    r"|DROP INDEX .*|ALTER TABLE \S+ VALIDATE CONSTRAINT [^,]+|SELECT 1|",
    re.IGNORECASE,
)


CONTENT_TYPE_SQL = """UPDATE django_content_type SET model = %(new)s
WHERE (app_label, model) = (%(app)s, %(old)s)
AND NOT EXISTS (SELECT FROM django_content_type WHERE (app_label, model) = (%(app)s, %(new)s));"""
# Django renames them too, since 6.1.
PERMISSIONS_SQL = """UPDATE auth_permission SET codename = action || %(new)s
FROM django_content_type t, unnest('{add_,change_,delete_,view_}'::text[]) action
WHERE (t.id, app_label, model, codename) = (content_type_id, %(app)s, %(new)s, action || %(old)s)
AND NOT EXISTS (SELECT FROM auth_permission WHERE (content_type_id, codename) = (t.id, action || %(new)s))"""


def has_db_default(field: Any) -> bool:
    return getattr(field, "db_default", models.NOT_PROVIDED) is not models.NOT_PROVIDED


def literal_default(editor: Any, field: Any) -> str | None:
    value = editor.effective_default(field)
    return None if value is None else str(editor.connection.ops.compose_sql("%s", [value]))


class Rehearsal(Base):  # type: ignore[misc]
    """A schema editor that executes nothing."""

    def prepare(self, catalog: Catalog, estimate: costs.Estimate) -> None:
        self.catalog, self.estimate = catalog, estimate
        self.deferred_sql: list[Any] = []
        self.reasons: list[tuple[str, Table | None]] = []  # void if that table is removed too
        self.kept: list[str] = []
        self.removed: list[Table | Column] = []  # of those that the running release uses
        self.taken: list[tuple[str, str | None]] = []  # names that exist already
        self.conversions: list[costs.Conversion] = []
        self.decisions: dict[str, Decisions] = defaultdict(dict)
        self.notes: dict[str, list[Change]] = defaultdict(list)  # what the catalog will not show
        self.touched: set[int] = set()
        self.changes_schema = False

    def play(self, migration: Any, operations: Sequence[Any], state: Any) -> None:
        self.migration, app = str(migration), migration.app_label
        for operation in operations:
            self.operation, before = operation, state.clone()
            operation.state_forwards(app, state)
            forwards = type(operation).database_forwards
            if forwards is migrations.SeparateDatabaseAndState.database_forwards:
                self.play(migration, operation.database_operations, before)
            elif forwards is migrations.RunPython.database_forwards:
                # contenttypes adds a step of its own to each RenameModel.
                is_real = operation.code is not operation.noop and "RenameContentType" not in repr(
                    type(operation)
                )
                if is_real and router.allow_migrate(self.connection.alias, app, **operation.hints):
                    self._data_step(
                        app, state, operation.code, f"the data step {getattr(operation.code, '__name__', '')}"
                    )
            elif not forwards.__module__.startswith("django."):
                self._data_step(app, state, forwards, f"the custom operation {type(operation).__name__}")
            elif not isinstance(operation, migrations.RenameIndex):  # it looks for the real index
                self.context = app, state
                try:
                    operation.database_forwards(app, self, before, state)
                except Exception as error:  # `migrate` has the last word
                    self._data_step(app, state, "", f"a step that was not analysed ({type(error).__name__})")
                if isinstance(operation, migrations.RenameModel):
                    self._content_type(app, operation, state)

    @property
    def data_steps(self) -> list[Change]:
        return [note for notes in self.notes.values() for note in notes if note.kind == DATA]

    def execute(self, sql: Any, params: Any = ()) -> None:  # noqa: ARG002
        for statement in sqlparse.split(sqlparse.format(str(sql), strip_comments=True)):
            text = " ".join(statement.rstrip(";").split())
            if not HARMLESS_SQL.fullmatch(text):
                self._data_step(*self.context, text, f"the SQL `{text[:50]}{'...' * (len(text) > 50)}`")
            elif built := re.match(r'CREATE INDEX (?!CONCURRENTLY).*?\bON "?(\w+)', text, re.IGNORECASE):
                self._cost(self.catalog.get(built[1], Table()), costs.INDEX)

    def create_model(self, model: Any) -> None:
        table = self._claim(self.catalog, stored(model._meta.db_table), None, Table())
        for field in model._meta.local_concrete_fields:
            table.columns[stored(field.column)] = Column(normal(field.db_type(self.connection) or ""))
            self._foreign_key(model, field)
        for field in model._meta.local_many_to_many:
            self.add_field(model, field)

    def delete_model(self, model: Any) -> None:
        for field in model._meta.local_many_to_many:
            self.remove_field(model, field)
        name, table = self._table(model)
        for field in model._meta.local_concrete_fields:
            self._target(field)
        self._remove(self.catalog, name, None, "" if table.is_used else None)

    def alter_db_table(self, model: Any, old_db_table: str, new_db_table: str) -> None:  # noqa: ARG002
        old, new = stored(old_db_table), stored(new_db_table)
        if old != new:
            table = self._claim(self.catalog, new, None, self.catalog.pop(old, Table()))
            self.touched.add(table.oid)
            self._pause(table.is_used, f"renames the table {old} to {new}")

    def add_field(self, model: Any, field: Any) -> None:
        if field.many_to_many and field.remote_field.through._meta.auto_created:
            self.create_model(field.remote_field.through)
        elif type_ := field.db_type(self.connection):
            name, table = self._table(model)
            self._claim(table.columns, name, stored(field.column), Column(normal(type_)))
            self._admit(name, table, field)
            self._foreign_key(model, field)
            is_computed = has_db_default(field) and hasattr(field.db_default, "resolve_expression")
            is_stable = type(getattr(field, "db_default", None)).__name__ in (
                "Value",
                "Now",
                "TransactionNow",
            )
            if field.primary_key or getattr(field, "generated", False) or (is_computed and not is_stable):
                self._cost(table, costs.REWRITE)
            elif field.unique or field.db_index:
                self._cost(table, costs.INDEX)
            elif field.db_check(self.connection):
                self._cost(table, costs.SCAN)

    def remove_field(self, model: Any, field: Any) -> None:
        if field.many_to_many and field.remote_field.through._meta.auto_created:
            self.delete_model(field.remote_field.through)
        elif type_ := field.db_type(self.connection):
            (name, table), column = self._table(model), stored(field.column)
            self._target(field)
            default = None
            if table.columns.setdefault(column, Column(type_)).is_used:
                is_optional = field.null and not table.columns[column].not_null  # for the running release too
                blanks = (sql for pattern, sql in BLANKS if not is_optional and re.fullmatch(pattern, type_))
                default = self._lasting_default(field, next(blanks, None)) or ""
                if self._is_unique(table, column):  # so a constant would fail the second insert
                    default = ""
                if field.primary_key:
                    default = None
                    self._pause(True, f"removes the primary key {name}.{column}")
                elif not (default or is_optional or self._fills_itself(field)):
                    reason = f"removes {name}.{column}, and the running release needs a value there"
                    self.reasons.append((f"{self.migration} {reason}", table))
            self._remove(table.columns, name, column, default)

    def _alter_field(self, model: Any, old: Any, new: Any, old_type: str, new_type: str, *rest: Any) -> None:
        (name, table), before, after = self._table(model), stored(old.column), stored(new.column)
        column = table.columns.setdefault(before, Column(normal(old_type)))
        subject, is_used = f"{name}.{before}", column.is_used
        if before != after:
            self._claim(table.columns, name, after, table.columns.pop(before))
            self._pause(is_used, f"renames {subject} to {after}")
        old_type, new_type = normal(old_type), normal(new_type)
        if not is_relabelled(old_type, new_type):
            self._pause(is_used, f"changes the type of {subject} from {old_type} to {new_type}")
            self.conversions.append(
                costs.Conversion(self.migration, column.origin, new_type, bool(self.data_steps))
            )
            related = [
                relation.related_model
                for relation in model._meta.get_fields(include_hidden=True)
                if new.unique
                and relation.auto_created
                and not relation.concrete
                and not relation.many_to_many
            ]
            for other in (model, *related):
                self._cost(self._table(other)[1], costs.REWRITE)
        elif rest[0].get("collation") != rest[1].get("collation"):
            self._pause(is_used, f"changes the collation of {subject}")
            self._cost(table, costs.INDEX)
        column.type = new_type
        loses_default = has_db_default(old) and not has_db_default(new)
        loses_identity = old.db_type_suffix(self.connection) != new.db_type_suffix(self.connection)
        self._pause(is_used and (loses_default or loses_identity), f"changes how {subject} gets its default")
        kept_check = (rest[0]["check"] or "").replace(f'"{old.column}"', f'"{new.column}"')
        for is_new, addition, cost in (
            (old.null and not new.null, "NOT NULL", costs.REWRITE if new.has_default() else costs.SCAN),
            (
                (new.unique and not old.unique) or new.primary_key != old.primary_key,
                "a unique key",
                costs.INDEX,
            ),
            (rest[1]["check"] not in (None, kept_check), "a check constraint", costs.SCAN),
        ):
            if is_new:
                self._pause(is_used, f"adds {addition} to {subject}")
                self._cost(table, cost)
        if new.db_index and not new.unique and (old.unique or not old.db_index):
            self._cost(table, costs.INDEX)
        if (target := self._target(new)) is not None:
            self._cost(table, costs.SCAN)  # Django creates the foreign key again
            if not isinstance(self.operation, migrations.RenameModel) and target is not self._target(old):
                self._pause(is_used and not target.is_used, f"points {subject} to another table")
                self._foreign_key(model, new)
        if not is_used:
            self._admit(name, table, new)
        else:
            self._decide("default", name, after, None)

    def add_index(self, model: Any, index: Any, concurrently: bool = False) -> None:
        if not concurrently:
            self._cost(self._table(model)[1], costs.INDEX)
        if "unique" in type(index).__name__.lower():  # of a library
            self.add_constraint(model, index)

    def add_constraint(self, model: Any, constraint: Any) -> None:
        name, table = self._table(model)
        self._pause(table.is_used, f"adds the constraint {constraint.name} to {name}")
        self._cost(table, costs.SCAN if isinstance(constraint, models.CheckConstraint) else costs.INDEX)

    def alter_unique_together(self, model: Any, old: Any, new: Any) -> None:
        name, table = self._table(model)
        for fields in sorted(set(map(tuple, new)) - set(map(tuple, old))):
            self._pause(table.is_used, f"makes ({', '.join(fields)}) of {name} unique")
            self._cost(table, costs.INDEX)

    def alter_index_together(self, model: Any, old: Any, new: Any) -> None:
        for _ in set(map(tuple, new)) - set(map(tuple, old)):
            self._cost(self._table(model)[1], costs.INDEX)

    def _only_locks(self, model: Any, *_: Any, **__: Any) -> None:
        self._table(model)

    remove_index = remove_constraint = alter_db_table_comment = _only_locks

    def _table(self, model: Any) -> tuple[str, Table]:
        name = stored(model._meta.db_table)
        self._pause("." in name, f"changes {name}, which is outside the search path")
        table = self.catalog.setdefault(name, Table())
        self.touched.add(table.oid)
        self.changes_schema = True
        return name, table

    def _pause(self, is_needed: bool, reason: str) -> None:
        if is_needed:
            self.reasons.append((f"{self.migration} {reason}", None))

    def _cost(self, table: Table, work: costs.Work) -> None:
        self.touched.add(table.oid)
        self.estimate.add(self.migration, work, table.oid)

    def _decide(self, verb: str, table: str, column: str | None, default: str | None) -> None:
        self.decisions[self.migration].setdefault((verb, table, column), []).append(default)

    def _claim(self, named: dict[str, Any], table: str, column: str | None, owner: Any) -> Any:
        if earlier := named.get(column or table):
            self.taken.append((table, column))
            self._pause(earlier.is_used, f"replaces {label(table, column)}")
        named[column or table] = owner
        self.changes_schema = True
        return owner

    def _remove(self, named: dict[str, Any], table: str, column: str | None, default: str | None) -> None:
        self._decide("remove", table, column, default)
        if named[column or table].is_used:
            self.removed.append(named[column or table])
        if default is None:
            del named[column or table]
        else:
            self.kept.append(label(table, column))

    def _is_unique(self, table: Table, column: str) -> bool:
        """Also by an index that the field does not declare, such as one on lower(column)."""
        keys = (part for part in parts(self.connection) if part.table == table.oid and part.kind in "uUx")
        return any(set(key.numbers) - {0} == {table.columns[column].number} for key in keys)

    def _fills_itself(self, field: Any) -> bool:
        if has_db_default(field):
            return not field.unique or hasattr(field.db_default, "resolve_expression")
        return bool(getattr(field, "generated", False) or field.db_type_suffix(self.connection))

    def _lasting_default(self, field: Any, otherwise: str | None = None) -> str | None:
        """SQL for a default that is right for every row, not only for those that exist now."""
        if field.unique or field.is_relation or self._fills_itself(field):
            return None
        is_one_off = not getattr(self.operation, "preserve_default", True)
        if isinstance(field, models.DateField | models.TimeField) and (
            field.auto_now or field.auto_now_add or (field.default in CLOCKS and not is_one_off)
        ):
            return "statement_timestamp()"
        is_computed = (
            field.has_default() and callable(field.default) and field.default not in (list, dict, str)
        )
        return None if is_one_off or is_computed else literal_default(self, field) or otherwise

    def _admit(self, name: str, table: Table, field: Any) -> None:
        """Lets the running release insert rows without this column."""
        column = stored(field.column)
        default = self._lasting_default(field) if table.is_used else None
        self._decide("default", name, column, default)
        if default:
            self.kept.append(f"the default of {name}.{column}")
        elif not field.null and not self._fills_itself(field):
            why = "is unique" if field.unique else "has no constant default"
            self._pause(table.is_used, f"adds the required column {name}.{column}, which {why}")

    def _target(self, field: Any) -> Table | None:
        if not (field.remote_field and getattr(field, "db_constraint", False)):
            return None
        table = self.catalog.get(stored(field.target_field.model._meta.db_table), Table())
        self.touched.add(table.oid)
        return table

    def _foreign_key(self, model: Any, field: Any) -> None:
        if (target := self._target(field)) and not hasattr(field.remote_field.on_delete, "operation"):
            source, name = f"{model._meta.db_table}.{field.column}", field.target_field.model._meta.db_table
            self._pause(
                target.is_used, f"adds the foreign key {source}, which would block deletes from {name}"
            )

    def _data_step(self, app: str, state: Any, code: Any, text: str) -> None:
        self._pause(True, f"runs {text.strip()}, which must not miss a write")
        self.notes[self.migration].append(Change(DATA, text.strip()))
        for name in _tables_named(app, state, code):
            self._cost(
                self.catalog.get(name, Table()), costs.REWRITE if isinstance(code, str) else costs.PYTHON
            )

    def _content_type(self, app: str, operation: Any, state: Any) -> None:
        old, new = operation.old_name_lower, operation.new_name_lower
        name = stored(state.apps.get_model(app, new)._meta.db_table)
        if (
            old == new
            or "django_content_type" not in self.catalog
            or not self.catalog.get(name, Table()).is_used
        ):
            return
        self._pause(True, f"renames the model {app}.{old} to {new}")
        sql = CONTENT_TYPE_SQL + PERMISSIONS_SQL * ("auth_permission" in self.catalog)
        sides = ({"app": app, "old": a, "new": b} for a, b in ((new, old), (old, new)))
        undo, redo = (self.connection.ops.compose_sql(sql, names) for names in sides)
        self.notes[self.migration].append(
            Change(NEEDED, f"the new content type of {app}.{old}", name, [], undo, redo)
        )


def _tables_named(app: str, state: Any, code: Any) -> list[str]:
    """The tables that a data step mentions, or else all of its app's."""

    def strings(code: Any) -> Iterator[str]:
        for constant in getattr(code, "co_consts", ()):
            yield from [constant] if isinstance(constant, str) else strings(constant)

    text = code if isinstance(code, str) else " ".join(strings(getattr(code, "__code__", None)))
    words = set(re.findall(r"\w+", text.lower()))
    metas = [model._meta for model in state.apps.get_models(include_auto_created=True)]
    named = [meta for meta in metas if words & {meta.model_name, meta.db_table.lower()}]
    if not named and not isinstance(code, str):
        named = [meta for meta in metas if meta.app_label == app]
    return sorted({stored(meta.db_table) for meta in named})


def rehearse(executor: Any, plan: Sequence[Any], catalog: Catalog, estimate: costs.Estimate) -> Rehearsal:
    connection = executor.connection
    rehearsal: Rehearsal = type("Rehearsal", (Rehearsal, connection.SchemaEditorClass), {})(
        connection, collect_sql=True
    )
    rehearsal.prepare(catalog, estimate)
    if plan:
        state = executor._create_project_state(with_applied_migrations=True)
        state.apps  # noqa: B018 - renders the models once, for all clones
        order = executor.migration_plan(executor.loader.graph.leaf_nodes(), clean_start=True)
        for migration in (migration for migration, _ in order if migration in plan):
            rehearsal.play(migration, migration.operations, state)
    return rehearsal
