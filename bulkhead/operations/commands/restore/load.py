"""`bulkhead db.load`: replaces the application's database with a dump, after a backup."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.relay import End, Writer, relay
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.operations.commands.restore import dumps, fill
from bulkhead.operations.commands.restore.fill_hosts import INCOMING, Database, TargetEnvironment
from bulkhead.operations.commands.restore.replacement import Replacement
from bulkhead.operations.skeleton.moment import moment_of
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers.access import maintenance_mode
from bulkhead.status.units import byte_count
from bulkhead.terminal.text import plural

_VERSION = 17  # of PostgreSQL, as in the role postgres
_NEWER = (
    f"The cluster runs PostgreSQL {_VERSION}. Create the dump with `pg_dump --format=plain`, and remove what "
    "that version does not know."
)


@dataclass(frozen=True)
class LoadPlan:
    file: Writer
    entries: list[str]
    extensions: dict[str, str]  # those that the superuser creates, with their schemas
    backup: bool
    collation: str = "C"
    reader: Callable[[], End] | None = None  # instead of a pg_restore of the entries


def operate(operation: Operation, connections: Connections, path: Path, *, backup: bool) -> None:
    dump = dumps.of_path(path)
    with operation.locked(connections) as actions:
        target = TargetEnvironment(operation.inventory, connections, actions)
        old = target.inspect()
        fill.require_no_replication(old, target.name, target.command_line)
        contents = _inspect(dump, target)
        if not (tables := contents.tables):
            raise RefusedError(f"{path} has no table data.", hint="Dump the whole database, with its rows.")
        expected = replace(old, bytes=dump.size * dump.expansion, extensions=contents.extensions)
        fill.require_loadable(expected, old, target)
        extensions = fill.privileged_extensions(expected, old)
        collation = operation.inventory.application.get("collation") or old.collation
        reader = partial(dump.reader, target, contents, extensions.values())
        plan = LoadPlan(dump, [], extensions, backup, collation, reader)
        workers = [host.name for host in target.workers]
        operation.say(f"Replace the database of {target.name} with {path} ({plural(tables, 'table')})")
        operation.say(f"  backup      {'first, of the current data' if backup else 'none'}")
        operation.say(f"  DELETES     database {target.database} ({byte_count(old.bytes)}), after the load")
        if collation != old.collation:
            operation.say(f"  collation   changes from {old.collation} to {collation}")
        if contents.version > _VERSION:
            operation.say(
                f"  WARNING     it is from PostgreSQL {contents.version}, and may not load in {_VERSION}"
            )
        operation.say("  DOWNTIME    users get the maintenance page until the load has finished")
        if workers:
            operation.say(f"  stops       workers, schedulers and timers on {', '.join(workers)}")
        if not operation.confirm(f"Delete the data of {target.name}?", answer=target.name):
            return
        with operation.record(file=path.name, bytes=dump.size) as record:
            try:
                # Otherwise the swap would discard writes that were acknowledged during the load.
                with maintenance_mode(operation.inventory, connections, actions):
                    new = Load(target, record, plan).run(old)
            except FailedError as error:
                if contents.version > _VERSION:
                    error.hint = (
                        f"The dump is from PostgreSQL {contents.version}. {_NEWER}\n  {error.hint}".strip()
                    )
                raise
    operation.say(f"{target.name} has the data of {path}.")
    migrate = operation.inventory.application.get("migrate") or ()
    for line in (
        *fill.migration_lines(old, new, migrate, target.command_line),
        *fill.worker_lines(workers, target.command_line),
    ):
        operation.say(line)
    target.require_cleared_cache()


def _inspect(dump: dumps.Archive, target: TargetEnvironment) -> dumps.Contents:
    try:
        return dump.inspect(target)
    except HostError as error:
        if version := re.search(r"unsupported version \((\S+)\)", error.message):
            message = f"{dump.path} is from a newer pg_dump: its archive format is {version[1]}."
            raise RefusedError(message, hint=_NEWER) from None
        raise


class Load(Replacement):
    def __init__(self, target: TargetEnvironment, record: ledger.Record, plan: LoadPlan) -> None:
        super().__init__(target, record, load_steps=1 + plan.backup, undoable=plan.backup)
        self._plan = plan

    def _load(self, _old: Database) -> Database:
        target, plan = self._target, self._plan
        if plan.backup:
            self._back_up()
        self._steps.step("load the dump into a new database", host=target.primary.name)
        target.prepare(plan.extensions, plan.collation)
        relay(
            plan.file, plan.reader() if plan.reader else target.load_entries(plan.entries), self._progress()
        )
        target.adopt()
        self._record("loaded")
        if plan.backup:
            undo = target.command_line("db.restore", "--to", f"'{moment_of(target.now()).typed}'")
            self._steps.note(f"to undo the swap: {undo}")
        return target.inspect(INCOMING)

    def _back_up(self) -> None:
        self._steps.step("back up the current data", host=self._target.primary.name)
        try:
            self._record("backed up", label=self._target.back_up(self._steps.note))
        except HostError as error:
            error.hint += "\n  To load without a backup, add --no-backup."
            raise
