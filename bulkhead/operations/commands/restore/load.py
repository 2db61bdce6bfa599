"""`bulkhead db.load`: replaces the application's database with a dump, after a backup."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.relay import End, Writer, relay
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, HostError, RefusedError
from bulkhead.operations.commands.restore import dumps, fill, search_path, statements, trial
from bulkhead.operations.commands.restore.fill_hosts import INCOMING, Database, TargetEnvironment
from bulkhead.operations.commands.restore.replacement import Replacement, watch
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
_EXCLUDE = (
    "\n  If only the old provider has one, dump again with: pg_dump --exclude-extension=NAME (17 or later)"
)


@dataclass(frozen=True)
class LoadPlan:
    file: Writer
    reader: Callable[[], End]
    extensions: dict[str, str]  # those that the superuser creates, with their schemas
    collation: str
    search_path: Sequence[str]
    contents: dumps.Contents
    outcome: trial.Trial


def plan_for(
    dump: dumps.Archive, target: TargetEnvironment, old: Database, collation: str, schemas: Sequence[str] = ()
) -> LoadPlan:
    """`schemas`: the search path that the operator has named. Raises RefusedError if the dump cannot load."""
    contents = _inspect(dump, target)
    texts = [part.text for part in contents.definitions]
    if not contents.tables:
        raise RefusedError(f"{dump.path} has no table data.", hint="Dump the whole database, with its rows.")
    if not any(created.kind == "table" for created in map(statements.created, texts) if created):
        raise RefusedError(
            f"{dump.path} has rows, but does not create their tables.", hint="Dump again without --data-only."
        )
    needed = trial.needed_extensions(statements.extensions(texts), old)
    expected = replace(old, bytes=dump.size * dump.expansion, extensions=needed)
    fill.require_loadable(expected, old, target, _EXCLUDE)
    extensions = fill.privileged_extensions(expected, old)
    with _explaining_version(contents):
        outcome = trial.run(contents.definitions, target, extensions, collation)
    path = search_path.choose(outcome.tables, contents.definitions, schemas)
    reader = partial(dump.reader, target, contents, outcome.omitted)
    return LoadPlan(dump, reader, extensions, collation, path, contents, outcome)


def plan_lines(plan: LoadPlan, old: Database) -> list[str]:
    lines = []
    if plan.collation != old.collation:
        lines.append(f"  collation   changes from {old.collation} to {plan.collation}")
    if list(plan.search_path) != ["public"]:
        lines.append(f"  search_path {', '.join(plan.search_path)}")
    if others := [name for name, own in plan.outcome.tables.items() if own and name not in plan.search_path]:
        lines.append(f"  not in path {listed(others)}: queries must name the schema; see --search-path")
    lines += [f"  leaves out  {name}" for name in plan.outcome.left_out]
    if (version := plan.contents.version) > _VERSION:
        lines.append(f"  WARNING     it is from PostgreSQL {version}, and may not load in {_VERSION}")
    return lines


def operate(
    operation: Operation, connections: Connections, path: Path, *, backup: bool, schemas: Sequence[str] = ()
) -> None:
    dump = dumps.of_path(path)
    with operation.locked(connections) as actions:
        target = TargetEnvironment(operation.inventory, connections, actions)
        old = target.inspect()
        fill.require_no_replication(old, target.name, target.command_line)
        collation = operation.inventory.application.get("collation") or old.collation
        plan = plan_for(dump, target, old, collation, schemas)
        tables = plan.contents.tables
        workers = [host.name for host in target.workers]
        operation.say(f"Replace the database of {target.name} with {path} ({plural(tables, 'table')})")
        operation.say(f"  backup      {'first, of the current data' if backup else 'none'}")
        operation.say(f"  DELETES     database {target.database} ({byte_count(old.bytes)}), after the load")
        for line in plan_lines(plan, old):
            operation.say(line)
        operation.say("  DOWNTIME    users get the maintenance page until the load has finished")
        if workers:
            operation.say(f"  stops       workers, schedulers and timers on {', '.join(workers)}")
        if not operation.confirm(f"Delete the data of {target.name}?", answer=target.name):
            return
        with (
            operation.record(file=path.name, bytes=dump.size) as record,
            _explaining_version(plan.contents),
            # Otherwise the swap would discard writes that were acknowledged during the load.
            maintenance_mode(operation.inventory, connections, actions),
        ):
            new = Load(target, record, plan, backup=backup).run(old)
    operation.say(f"{target.name} has the data of {path}.")
    migrate = operation.inventory.application.get("migrate") or ()
    for line in (
        *fill.migration_lines(old, new, migrate, target.command_line),
        *fill.worker_lines(workers, target.command_line),
    ):
        operation.say(line)
    target.require_cleared_cache()


@contextmanager
def _explaining_version(contents: dumps.Contents) -> Iterator[None]:
    try:
        yield
    except (FailedError, RefusedError) as error:
        if contents.version > _VERSION:
            error.hint = f"The dump is from PostgreSQL {contents.version}. {_NEWER}\n  {error.hint}".strip()
        raise


def _inspect(dump: dumps.Archive, target: TargetEnvironment) -> dumps.Contents:
    try:
        return dump.inspect(target)
    except HostError as error:
        if version := re.search(r"unsupported version \((\S+)\)", error.message):
            message = f"{dump.path} is from a newer pg_dump: its archive format is {version[1]}."
            raise RefusedError(message, hint=_NEWER) from None
        raise


class Load(Replacement):
    def __init__(
        self, target: TargetEnvironment, record: ledger.Record, plan: LoadPlan, *, backup: bool
    ) -> None:
        super().__init__(target, record, load_steps=1 + backup, undoable=backup)
        self._plan, self._backs_up = plan, backup

    def _load(self, _old: Database) -> Database:
        target, plan = self._target, self._plan
        if self._backs_up:
            self._back_up()
        self._steps.step("load the dump into a new database", host=target.primary.name)
        target.prepare(plan.extensions, plan.collation)
        relay(plan.file, plan.reader(), watch(target, self._steps))
        target.adopt(plan.search_path, self._steps.note)
        self._record("loaded")
        if self._backs_up:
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
