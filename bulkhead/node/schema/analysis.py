"""Decides what the database needs so that a release can serve, and whether that takes a pause."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import Any

from django.db import connections
from django.db.migrations.executor import MigrationExecutor

from bulkhead.node.schema import catalog, costs, reversal
from bulkhead.node.schema import record as kinds
from bulkhead.node.schema.catalog import Table, query
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, UNFIT, SchemaPlan
from bulkhead.node.schema.record import Change, Record
from bulkhead.node.schema.rehearsal import rehearse
from bulkhead.node.schema.shape import Shape

REDO_WORK = {kinds.TYPE: costs.REWRITE, kinds.REQUIRED: costs.SCAN, kinds.CONSTRAINT: costs.INDEX}


def pending(executor: Any) -> list[Any]:
    return [migration for migration, _ in executor.migration_plan(executor.loader.graph.leaf_nodes())]


class Analysis:
    """`running` has None for unknown models. `migrations` is None if the command will not run."""

    def __init__(
        self, executor: Any, shape: Shape, running: Sequence[Shape | None], migrations: Sequence[Any] | None
    ) -> None:
        self.executor, self.connection = executor, executor.connection
        self.shape, self.running = shape, running
        self.migrations = migrations or []
        self.record, self.tables = Record(self.connection), catalog.tables(self.connection)
        self.estimate = costs.Estimate(self.connection)
        self.reasons: list[str] = []
        self.unfit: list[str] = []
        self.losses: list[str] = []
        self.conversions: list[costs.Conversion] = []
        self.abandoned: set[str] = set()
        self._names = {table.oid: name for name, table in self.tables.items()}
        self._known = [shape for shape in running if shape]
        self._theirs = [self.record.lacked_by(other, self.tables) for other in self._known]
        self._leftovers = [change.description for change in self.record.changes if change.description]
        for name, table in self.tables.items():
            table.is_used = self._is_used(name)
            for column in table.columns:
                table.columns[column].is_used = self._is_used(name, column)
        shared = {line for other in self._known if other != shape for line in other.misfits(self.tables)}
        is_current = not self.record.changes and not self._has_later_migrations()

        self._plan_turns()
        self._plan_migrations()
        if not self.migrations and not (is_current and migrations is not None):
            # If a table is wrong for both releases, and no migration is outstanding, neither needs it.
            ignored = set() if pending(executor) else shared
            self.unfit += [line for line in shape.misfits(self.tables) if line not in ignored]
        if migrations is not None and running:
            self.reasons += _other_databases(self.connection, shape, self._known)
        cuts, failures = costs.check(self.connection, self.conversions)
        self.losses += cuts
        self.unfit += failures

    @property
    def plan(self) -> SchemaPlan:
        turned = [self.record.changes[position] for position in self.turns]
        shown = [row for row in turned if _has_effect(row) or row in self._obstacles]
        way = LIVE if self.migrations or shown else READY
        way = UNFIT if self.unfit else PAUSE if self.reasons and self.running else way
        seconds = self.estimate.seconds(is_paused=way == PAUSE) + (self._rendering if way == PAUSE else 0)
        return SchemaPlan(
            way,
            reasons=list(dict.fromkeys(self.unfit or (self.reasons if way == PAUSE else []))),
            migrations=list(map(str, self.migrations)),
            reversals=[
                f"{'undo' if row.is_undone else 'repeat'} {row.text} ({row.migration})"
                for row in shown
                if not row.part_of and row.kind not in (kinds.DATA, kinds.KEPT)
            ],
            kept=list(dict.fromkeys(self.rehearsal.kept)),
            leftovers=self._leftovers,
            losses=list(dict.fromkeys(self.losses)),
            seconds=round(seconds, 1) if self.running else 0,
            slow=self.estimate.slow(),
        )

    @property
    def locked_tables(self) -> set[str]:
        return {self._names[oid] for oid in self.rehearsal.touched if oid} | self._turned_tables

    def _is_used(self, table: str, column: str | None = None) -> bool:
        return any(other is None or other.uses(table, column) for other in self.running)

    def _is_running(self, migration: str) -> bool:
        return None in self.running or any(migration not in lacked for lacked in self._theirs)

    def _has_later_migrations(self) -> bool:
        """Whether a migration that the release lacks was applied after all of its own."""
        applied = self.executor.loader.applied_migrations
        if not applied:
            return False
        ((app, name),) = query(
            self.connection, "SELECT app, name FROM django_migrations ORDER BY id DESC LIMIT 1"
        )
        return f"{app}.{name}" not in self.shape.migrations

    def _plan_turns(self) -> None:
        record, changes = self.record, self.record.changes
        self.lacked = record.lacked_by(self.shape, self.tables)
        self.required = reversal.obstacles(record, self.lacked, self.shape, self.tables)
        self._obstacles = [changes[position] for position in self.required]
        undo = reversal.undoable(record, self.lacked)
        # A new migration starts from the release's own state, so even harmless changes have to go.
        if not self.required and not {changes[p].app for p in undo} & {m.app_label for m in self.migrations}:
            undo = []
        undo = [p for p in undo if changes[p].kind != kinds.TYPE or p in self.required]
        self.turns = [*undo, *reversal.redoable(record, self.lacked)]
        self._turned_tables = {name for p in self.turns for name in (changes[p].table, *changes[p].names)}
        for change in self._obstacles:
            self.losses += reversal.losses(change)
        for change in record.of_kind(kinds.DATA):
            was_rolled_back = (
                self.running and change.new and not change.old and not self._is_running(change.migration)
            )
            if change.migration not in self.lacked and ((change.is_undone and change.old) or was_rolled_back):
                self.losses.append(
                    f"{change.migration} ran {change.text} before the rollback, and does not run it again:"
                    " it misses what was written since"
                )
        for position in self.turns:
            self._plan_turn(changes[position], position in self.required)

    def _plan_turn(self, change: Change, is_required: bool) -> None:
        table = self.tables.get(change.table, Table())
        if change.is_undone and _has_effect(change) and change.kind not in (kinds.INDEX, kinds.LOOSER):
            self.reasons.append(
                f"{change.migration} was rolled back, and this release needs {change.text} again"
            )
        elif is_required:
            self.reasons.append(f"this release does not work with {change.text} ({change.migration})")
        elif (
            _has_effect(change)
            and change.kind != kinds.INDEX
            and not change.is_undone
            and self._is_running(change.migration)
        ):
            self.reasons.append(f"the running release has {change.migration}, which is undone first")
        if change.kind == kinds.TYPE and (column := table.columns.get(change.columns[0])):
            type_ = change.new if change.is_undone else change.old
            self.conversions.append(costs.Conversion(change.migration, column.origin, type_))
        sql = "".join(self.record.turn(change, self.tables))
        if change.kind == kinds.TYPE or any(
            word in sql for word in ("CREATE ", "ADD CONSTRAINT", "SET NOT NULL")
        ):
            self.estimate.add("the reversal", REDO_WORK.get(change.kind, costs.INDEX), table.oid)

    def _plan_migrations(self) -> None:
        earlier = {name: Table(table.oid, dict(table.columns)) for name, table in self.tables.items()}
        started = time.monotonic()
        is_first = not self.running and not self.executor.loader.applied_migrations
        self.rehearsal = rehearsal = rehearse(
            self.executor, [] if is_first else self.migrations, self.tables, self.estimate
        )
        self._rendering = time.monotonic() - started  # the real migration takes that long again
        self.conversions += rehearsal.conversions
        removed = set(map(id, rehearsal.removed))
        self.reasons += [reason for reason, table in rehearsal.reasons if id(table) not in removed]
        if self.migrations and None in self.running:
            self.reasons.append(
                "the models of the running release are unknown: it is not on this host, or does not load"
            )
        if self.migrations and hasattr(self.connection, "set_schema"):
            self.reasons.append("the schemas of tenants are not analysed")
        retired = rehearsal.removed or any(
            self._is_used(row.table, row.column)
            for row in self.record.of_kind(kinds.KEPT)
            if row.migration not in self.lacked
        )
        for step in rehearsal.data_steps:
            step.old, step.new = "retires" * bool(retired), "changes" * rehearsal.changes_schema
        added = reversal.additions(self.record, self.lacked)
        clashes = [row for row in added if (row.table, row.column) in rehearsal.taken]
        if clashes or self.lacked & set(map(str, self.migrations)):
            self.abandoned = self.lacked
            for row in added:
                if self._is_running(row.migration):
                    self.unfit.append(
                        f"this release lacks {row.migration}, but the running release uses {row.text}"
                    )
                elif reversal.has_data(self.connection, earlier.get(row.table), row.column):
                    self.losses.append(
                        f"drops {row.text} and its data, left by {row.migration}, which was rolled back"
                    )


def _has_effect(change: Change) -> bool:
    return bool(change.undo) or change.kind == kinds.RENAME


def _other_databases(default: Any, shape: Shape, running: Sequence[Shape]) -> Iterator[str]:
    new = set(shape.migrations).difference(*(other.migrations for other in running))
    for connection in connections.all() if new else ():
        if (
            connection.settings_dict["NAME"] == default.settings_dict["NAME"]
            and connection.settings_dict["HOST"] == default.settings_dict["HOST"]
        ):
            continue
        with contextlib.suppress(Exception):  # then no migration reaches it either
            if connection.vendor == "postgresql":
                connection.settings_dict["OPTIONS"].setdefault("connect_timeout", 5)
                if query(connection, "SELECT pg_is_in_recovery()")[0][0]:
                    continue
            executor = MigrationExecutor(connection)
            if executor.loader.applied_migrations and new & set(map(str, pending(executor))):
                yield f"the database `{connection.alias}` has migrations, which are not analysed"
