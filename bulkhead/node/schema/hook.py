"""Wraps Django's migration executor, so that the application's own migrate command keeps the site working."""

from __future__ import annotations

import contextlib
import json
import os
import re
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from django.db import DEFAULT_DB_ALIAS, connections, transaction

from bulkhead.node.databases import sequences
from bulkhead.node.errors import Refusal
from bulkhead.node.schema import gate, locks, reversal
from bulkhead.node.schema.analysis import Analysis
from bulkhead.node.schema.catalog import query
from bulkhead.node.schema.costs import check
from bulkhead.node.schema.editor import keeping
from bulkhead.node.schema.gate import Gate
from bulkhead.node.schema.journal import Journal
from bulkhead.node.schema.plan import PAUSE, READY, UNFIT
from bulkhead.node.schema.record import DATA, MIGRATION, Change, Record
from bulkhead.node.schema.shape import shapes
from bulkhead.node.schema.timings import Timings

STRANGER_SECONDS = 60  # background work has stopped meanwhile
DDL = re.compile(r"\b(CREATE|ALTER)\b", re.IGNORECASE)
NOW = """SELECT to_char(clock_timestamp() AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')"""


def install(executor_class: Any) -> None:
    original = executor_class.migrate

    def migrate(self: Any, targets: Any, plan: Any = None, *args: Any, **options: Any) -> Any:
        steps = self.migration_plan(targets) if plan is None else plan

        def apply() -> Any:
            with resuming_sequences(self.connection):
                return original(self, targets, plan, *args, **options)

        try:
            return run(self, steps, apply)
        except Refusal as refusal:
            sys.exit(f"\nmigrate: {refusal}")

    executor_class.migrate = migrate


@contextlib.contextmanager
def resuming_sequences(connection: Any) -> Iterator[None]:
    """A sequence that a restore has undone continues after its last value, before any row is inserted."""

    def resume(execute: Callable[..., Any], sql: Any, *arguments: Any) -> Any:
        result = execute(sql, *arguments)
        if DDL.search(str(sql)):
            query(connection, sequences.RESUME)
        return result

    setting = f"SELECT current_setting('{sequences.MISSING}', true)"
    if connection.vendor != "postgresql" or not query(connection, setting)[0][0]:
        yield
        return
    query(connection, sequences.RESUME)  # an earlier run may have been killed in between
    with connection.execute_wrapper(resume):
        yield


def run(executor: Any, steps: Sequence[Any] | None, migrate: Callable[[], Any]) -> Any:
    """`steps` is Django's plan, or None if only the record is undone or redone."""
    connection, directory = executor.connection, os.environ.get(gate.VARIABLE)
    is_analysed = connection.vendor == "postgresql" and connection.alias == DEFAULT_DB_ALIAS
    is_analysed = is_analysed and getattr(connection, "schema_name", "public") == "public"
    if not directory:
        return by_hand(executor, migrate) if is_analysed and steps else migrate()
    deploy = Deploy(executor, Gate(Path(directory)))
    if is_analysed and not any(backwards for _, backwards in steps or ()):
        return deploy.run(None if steps is None else [migration for migration, _ in steps], migrate)
    if steps and deploy.request["paused"]:
        deploy.await_pause()
    return by_hand(executor, migrate) if is_analysed else migrate()


def by_hand(executor: Any, migrate: Callable[[], Any]) -> Any:
    """Migrates as Django does, without tripping over what deploys have kept."""
    connection = executor.connection
    record = Record(connection)
    if not record.changes:
        return migrate()
    locks.take_turn(connection)
    known = set(map(str, executor.loader.disk_migrations.values()))
    with transaction.atomic(connection.alias):
        reversal.turn(record, reversal.redoable(record, {row.migration for row in record.changes} - known))

    def followed(method: Any, *, is_backwards: bool) -> Any:
        def call(state: Any, migration: Any, **options: Any) -> Any:
            with _atomic_if(connection, _is_atomic(connection, migration)):
                journal = Journal(connection, str(migration), None)
                with keeping(journal, {}, None, is_backwards=is_backwards):
                    state = method(state, migration, **options)
                journal.record.forget(
                    [row for row in journal.record.changes if row.migration == str(migration)]
                )
                journal.flush()
            return state

        return call

    executor.apply_migration = followed(executor.apply_migration, is_backwards=False)
    executor.unapply_migration = followed(executor.unapply_migration, is_backwards=True)
    return migrate()


class Deploy:
    def __init__(self, executor: Any, files: Gate) -> None:
        self.executor, self.connection, self.files = executor, executor.connection, files
        self.request = json.loads(files.request.read_text())
        self.deadline: float = self.request["deadline"]
        self.apply = executor.apply_migration
        if not gate.read(files.progress):
            files.progress.write_text(gate.STARTED)

    def run(self, migrations: Sequence[Any] | None, migrate: Callable[[], Any]) -> Any:
        connection, is_paused = self.connection, self.request["paused"]
        locks.take_turn(connection)
        if migrations == [] and not Record(connection).changes:
            return migrate()
        # So that a statement does not keep its locks after this process is killed. PostgreSQL 13 lacks it.
        setting = "FROM pg_settings WHERE name = 'client_connection_check_interval'"
        query(connection, f"SELECT set_config(name, '1s', false) {setting}")
        self.analysis = analysis = Analysis(self.executor, *shapes(connection, self.request), migrations)
        plan = analysis.plan
        if plan.way == UNFIT:
            raise Refusal(f"this release does not fit the database: {'; '.join(plan.reasons)}")
        if plan.way == PAUSE and not is_paused:
            raise Refusal(f"this now needs a pause, because {plan.reasons[0]}; run the command again")
        self.require_consent(plan.losses)
        # A data step may have effects outside the database, so it never runs twice.
        retries = not is_paused and bool(analysis.running) and not analysis.rehearsal.data_steps
        self.waiter = locks.Waiter(connection, analysis.locked_tables, self.deadline, retries=retries)
        if plan.way != READY and is_paused:
            if gate.read(self.files.decision) != gate.OPEN:
                self.waiter.await_strangers(STRANGER_SECONDS)
            self.await_pause()
            if not self.request["accept_loss"]:  # the site has been writing since
                self.require_consent(check(connection, analysis.conversions)[0])
        self.restore_point = query(connection, NOW)[0][0]
        if plan.way != READY and "BULKHEAD_PREVIEW" not in os.environ:  # which has no backups
            print(f"Restore point: {self.restore_point}", flush=True)
        if analysis.running or analysis.record.changes:
            self.timings = Timings(connection, self.files.timings)
            self.executor.apply_migration = self.apply_migration
        if not is_paused or not all(_can_share_transaction(connection, step) for step in migrations or ()):
            self.waiter.run(self.turn)
            return migrate()
        return self.all_or_nothing(migrate)

    def all_or_nothing(self, migrate: Callable[[], Any]) -> Any:
        """After a failure, the previous release serves again. No data step may have run before that."""

        def attempt() -> Any:
            with transaction.atomic(self.connection.alias):
                self.turn()
                return migrate()

        try:
            return self.waiter.run(attempt)
        except Exception:
            print("\nEvery migration of this run was rolled back.", flush=True)
            raise

    def require_consent(self, losses: Sequence[str]) -> None:
        if losses and not self.request["accept_loss"]:
            raise Refusal(f"{losses[0]}; nothing was changed; to accept that, add --accept-data-loss")

    def await_pause(self) -> None:
        self.files.progress.write_text(gate.WAITING)
        while not (decision := gate.read(self.files.decision)) and self.files.is_attended():
            time.sleep(gate.POLL_SECONDS)
        if decision != gate.OPEN:
            raise Refusal("the pause was cancelled, so no migration was applied")
        for other in connections.all(initialized_only=True):
            if other is not self.connection:
                other.close()
        if self.connection.vendor == "postgresql":
            locks.close_other_sessions(self.connection)

    def turn(self) -> None:
        with transaction.atomic(self.connection.alias):
            record = Record(self.connection)
            reversal.turn(record, self.analysis.turns, self.analysis.required)
            if self.analysis.abandoned:
                reversal.abandon(record, self.analysis.abandoned)

    def apply_migration(self, state: Any, migration: Any, **options: Any) -> Any:
        connection, name, rehearsal = self.connection, str(migration), self.analysis.rehearsal
        is_atomic = _is_atomic(connection, migration)

        def attempt() -> Any:
            with _atomic_if(connection, is_atomic), self.timings.measured(name):
                journal = Journal(connection, name, self.restore_point if self.analysis.running else None)
                replaces = [".".join(key) for key in migration.replaces]
                journal.add(Change(MIGRATION, name, old=self.parent(migration), names=replaces))
                for note in rehearsal.notes[name]:
                    if note.kind == DATA:
                        note.names = [self.last_applied(migration.app_label)]
                        journal.add(note)
                journal.flush()
                try:
                    with keeping(journal, rehearsal.decisions[name], self.waiter):
                        result = self.apply(
                            state.clone() if self.waiter.retries else state, migration, **options
                        )
                except Exception:
                    if not is_atomic:
                        journal.record = Record(connection)
                        journal.flush()
                    raise
                journal.flush()
                for note in (note for note in rehearsal.notes[name] if note.kind != DATA):
                    journal.add(note)
                for row in journal.record.of_kind(MIGRATION):
                    row.new = "complete" if row.migration == name else row.new
                with transaction.atomic(connection.alias):
                    journal.record.save()
                return result

        with self.announced(migration):
            state = self.waiter.run(attempt) if is_atomic else attempt()
            if connection.in_atomic_block:
                connection.check_constraints()  # as its commit would
        return state

    def parent(self, migration: Any) -> str:
        graph = self.executor.loader.graph
        parents = graph.node_map[migration.app_label, migration.name].parents
        keys = sorted(node.key for node in parents if node.key[0] == migration.app_label)
        return ".".join((graph.nodes[keys[-1]].replaces or keys)[-1]) if keys else ""

    def last_applied(self, app: str) -> str:
        return next(
            self.parent(migration) for migration in self.analysis.migrations if migration.app_label == app
        )

    @contextlib.contextmanager
    def announced(self, migration: Any) -> Iterator[None]:
        """Prints `Applying ... OK` once, however many attempts it takes."""
        callback, outcome = self.executor.progress_callback or (lambda *_: None), []
        callback("apply_start", migration, False)
        self.executor.progress_callback = lambda *event: outcome.append(event)
        try:
            yield
        finally:
            self.executor.progress_callback = callback
        callback(*outcome[-1])


def _is_atomic(connection: Any, migration: Any) -> bool:
    """Some backends give up the transaction, to build indexes concurrently."""
    return bool(connection.schema_editor(atomic=migration.atomic).atomic_migration)


def _can_share_transaction(connection: Any, migration: Any) -> bool:
    """A new value of an enum cannot be used until it is committed."""
    sql = " ".join(str(getattr(operation, "sql", "")) for operation in migration.operations)
    return _is_atomic(connection, migration) and not re.search(r"ADD\s+VALUE", sql, re.IGNORECASE)


def _atomic_if(connection: Any, is_atomic: bool) -> Any:
    return transaction.atomic(connection.alias, savepoint=False) if is_atomic else contextlib.nullcontext()
