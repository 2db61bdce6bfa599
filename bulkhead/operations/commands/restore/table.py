"""`bulkhead db.restore --table`: one table from a temporary copy, beside the live one as TABLE_restored."""

import secrets
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from difflib import get_close_matches
from typing import IO, Any, NamedTuple

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.patroni import as_application
from bulkhead.cluster.programs import AS_POSTGRES, Probe
from bulkhead.cluster.relay import End, relay
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError, SettingsError
from bulkhead.operations.commands.restore import copy, statements
from bulkhead.operations.commands.restore.fill_hosts import (
    INCOMING,
    CopyPlan,
    LiveDatabase,
    SourceEnvironment,
    as_postgres,
)
from bulkhead.operations.commands.restore.replacement import watch
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen, signals

PROBE = Probe("table_restore", AS_POSTGRES)
SUFFIX = "_restored"
NAME_BYTES = 63
# Both sides must agree on the text of values, whatever the application has configured.
_SESSION = (
    "SET search_path = pg_catalog; SET client_encoding = 'UTF8'; SET DateStyle = ISO; SET lc_monetary = 'C';"
    " SET IntervalStyle = postgres; SET extra_float_digits = 3; SET statement_timeout = 0;"
    " SET idle_in_transaction_session_timeout = 0;"
)


class Name(NamedTuple):
    schema: str
    table: str

    def __str__(self) -> str:
        return self.table if self.schema == "public" else f"{self.schema}.{self.table}"

    @property
    def quoted(self) -> str:
        return ".".join(map(_quoted, self))


@dataclass(frozen=True)
class Catalog:
    """The application's database, on the copy or the primary."""

    relations: Sequence[tuple[str, str, bool]]  # schema, name, and whether it is a table
    schemas: Sequence[str]
    search_path: Sequence[str]
    types: Sequence[str]
    publications: Sequence[str]  # those that include every new table

    @property
    def tables(self) -> list[Name]:
        return [Name(schema, name) for schema, name, is_table in self.relations if is_table]

    def find(self, text: str) -> Name | None:
        """The table that the application would get, or else the only one with that name."""
        for name in (text, statements.unquoted(text), text.lower()):
            matches = [table for table in self.tables if name in (table.table, ".".join(table))]
            visible = [Name(schema, name) for schema in self.search_path if Name(schema, name) in matches]
            if len(matches) > 1 and not visible:
                raise SettingsError(
                    f"Several schemas have a table {text}.",
                    hint=f"Name one of {listed('.'.join(table) for table in matches)}.",
                )
            if matches:
                return (visible or matches)[0]
        return None

    def suggestion(self, text: str) -> str:
        similar = get_close_matches(text, [str(table) for table in self.tables], cutoff=0.5)
        return f"Did you mean {' or '.join(similar)}? " if similar else ""

    def place_for(self, table: Name) -> Name:
        """The restored table's name in this database. Raises RefusedError if it cannot be created."""
        schema = table.schema if table.schema in self.schemas else [*self.search_path, "public"][0]
        stem = table.table.encode()[: NAME_BYTES - len(SUFFIX)].decode(errors="ignore")
        restored = Name(schema, stem + SUFFIX)
        if any(restored == (schema, name) for schema, name, _ in self.relations):
            raise RefusedError(
                f"{restored} exists already.",
                hint=f"Rename it in `db.shell`, or delete it there: DROP TABLE {restored.quoted};",
            )
        if self.publications:
            raise RefusedError(
                f"The publication {self.publications[0]} would include {restored}, which stops every "
                "subscriber that lacks this table.",
                hint="Publish a list of tables instead, or read the rows from a copy: docs/restore.md",
            )
        return restored


def operate(operation: Operation, connections: Connections, text: str, to: str, host: str | None) -> None:
    inventory = operation.inventory
    if host is not None:
        copy.require_database_host(inventory, host)
    # The lock is held throughout: a migration would take the new table for one of its own.
    with operation.locked(connections) as actions:
        live = LiveDatabase(inventory, connections, actions)
        source = SourceEnvironment(live.name, inventory, connections, actions)
        catalog = _catalog(live)
        restored = catalog.place_for(catalog.find(text) or _dropped(text, catalog))
        plan = source.plan(to, host)
        _require_no_import(inventory, plan, live)
        _show_plan(operation, plan, live, catalog, text, restored)
        if not operation.confirm("Restore the table?"):
            return
        steps = screen.Steps(3)
        with (
            operation.record(target=plan.order.target, table=text) as record,
            _temporary_copy(operation, source, plan, steps),
        ):
            live.find_primary()  # the copy may have taken hours
            restored = load(source, plan, live, text, steps)
            record("loaded", table=str(restored))
            operation.say(f"{restored} has the rows of {plan.moment}.")
    operation.say(
        f"Use it in `{inventory.command_line('db.shell')}`, and then: DROP TABLE {restored.quoted};"
    )


def _require_no_import(inventory: Inventory, plan: CopyPlan, live: LiveDatabase) -> None:
    if any(member.importing for member in plan.members.values()) and live.inspect().replication:
        raise RefusedError(
            f"An import of {live.name} has not finished, and both sides must keep the same tables.",
            hint=f"See its state: {inventory.command_line('db.import')}",
        )


def _show_plan(
    operation: Operation, plan: CopyPlan, live: LiveDatabase, catalog: Catalog, text: str, restored: Name
) -> None:
    current = catalog.find(text)
    operation.say(f"Restore the table {current or text} of {live.name} as it was at {plan.moment}")
    if plan.moment.assumed:
        operation.say(f"  --to has no time zone, so this machine's is used: {plan.moment.assumed}")
    if current is None:
        operation.say(f"  WARNING     there is no such table now. {catalog.suggestion(text)}".rstrip())
    operation.say(f"  backup      {plan.backup.label} ({plan.backup.kind}, {byte_count(plan.backup.bytes)})")
    operation.say(f"  reads       a temporary copy on {plan.host}; the live database keeps serving")
    operation.say(f"  creates     {restored}, with only the columns and rows; no other table changes")


def _dropped(text: str, catalog: Catalog) -> Name:
    """The likely name of a table that only the copy has."""
    schema, dot, table = statements.unquoted(text).partition(".")
    return Name(schema, table) if dot and schema in catalog.schemas else Name("", statements.unquoted(text))


def _catalog(live: LiveDatabase) -> Catalog:
    return Catalog(**live.step("catalog", PROBE, database=live.database))


@contextmanager
def _temporary_copy(
    operation: Operation, source: SourceEnvironment, plan: CopyPlan, steps: screen.Steps
) -> Iterator[None]:
    problem = ""
    try:
        steps.step("restore a temporary copy", host=plan.host)
        source.start(plan, operation.name)
        source.wait_for_copy(plan, steps.note)
        yield
        steps.step("delete the temporary copy", host=plan.host)
    except KeyboardInterrupt:
        raise CancelledError("Interrupted. The restored table is either complete or absent.") from None
    finally:
        with signals.undisturbed():
            try:
                source.remove(plan)
            except Error as error:  # raising it here would hide an earlier one
                problem = error.message
                steps.note(f"cleanup failed. Delete the copy: {source.remove_command(plan)}")
    if problem:
        raise FailedError(f"The temporary copy is left: {problem}", hint=source.remove_command(plan))


def load(
    source: SourceEnvironment, plan: CopyPlan, live: LiveDatabase, text: str, steps: screen.Steps
) -> Name:
    """Copies the table from the running copy to the primary, and returns its name there."""
    earlier = Catalog(**source.step(plan.host, "catalog", PROBE, socket=copy.SOCKET))
    if (table := earlier.find(text)) is None:
        raise RefusedError(
            f"There was no table {text} at {plan.moment}. Nothing was changed.",
            hint=f"{earlier.suggestion(text)}Check the name and the time.",
        )
    catalog = _catalog(live)
    restored = catalog.place_for(table)
    export: dict[str, Any] = source.step(plan.host, "export", PROBE, socket=copy.SOCKET, table=table.quoted)
    live.require_space(export["bytes"])
    steps.step(f"load {byte_count(export['bytes'])} into {restored}", host=live.primary.name)
    columns = []
    for name, declaration, type_name in export["columns"]:
        if type_name not in catalog.types:
            steps.note(f"the column {name} becomes text: the type {type_name} no longer exists")
        columns.append(f"{_quoted(name)} {declaration if type_name in catalog.types else 'text'}")
    psql = ["psql", "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", f"--host={copy.SOCKET}"]
    psql += [f"--username={INCOMING}", f"--dbname={live.database}", f"--command={_SESSION}"]
    psql += [f"--command=COPY (TABLE {table.quoted}) TO STDOUT"]
    rows = End(source.host(plan), as_postgres(shlex.join(psql)), "psql on the copy")
    command = as_application(live.database, "--no-psqlrc", "--quiet")
    reader = End(live.primary, f"sudo -n -- sh -c {shlex.quote(command)}", "psql on the primary")
    relay(_Script(restored, columns, rows), reader, watch(live, steps))
    return restored


@dataclass(frozen=True)
class _Script:
    """One transaction. If the rows stop early, no COMMIT follows them."""

    table: Name
    columns: Sequence[str]
    rows: End

    def run(self, receive: Callable[[bytes], object], input: str | IO[bytes]) -> None:
        table = self.table.quoted
        receive(
            f"\\restrict {secrets.token_hex(32)}\n{_SESSION}\nBEGIN;\n"
            f"CREATE TABLE {table} ({', '.join(self.columns)});\nCOPY {table} FROM stdin;\n".encode()
        )
        self.rows.run(receive, input)
        receive(f"\\.\nANALYZE {table};\nCOMMIT;\n".encode())


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
