"""Commands that restore the PostgreSQL cluster from its backups."""

import shlex

from invoke.context import Context

from bulkhead.cli.selection import ALL_OR_ONE, all_or_one, one
from bulkhead.cli.session import connected, session
from bulkhead.errors import SettingsError
from bulkhead.terminal.tasks import operation


@operation(
    to="The recovery target: 14:05, '2026-12-22 14:05:30 UTC', '10 min ago'; or latest.",
    into="Restore a copy on this database host instead, without downtime.",
    table="Restore only this table, beside the live one, as TABLE_restored.",
    remove="Delete the copy on the host of --into.",
    resume="Resume an interrupted restore.",
    back="Roll back an unfinished restore.",
    no_backup="Skip the backup of the current data, even if its WAL cannot be archived.",
    all_apps="Rewind the whole cluster, if it has several applications.",
    app=ALL_OR_ONE,
)
def restore(
    _context: Context,
    to: str | None = None,
    into: str | None = None,
    remove: bool = False,
    resume: bool = False,
    back: bool = False,
    no_backup: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    all_apps: bool = False,
    app: str | None = None,
    table: str | None = None,
) -> None:
    """Restore the database to a point in time."""
    from bulkhead.cluster.history import RESTORE
    from bulkhead.operations.commands.restore import application, copy, run
    from bulkhead.operations.commands.restore.table import operate as restore_table
    from bulkhead.operations.skeleton.operation import Operation

    if table is not None:
        if not table or to in (None, "latest") or remove or resume or back or all_apps:
            raise SettingsError(
                "--table needs a name and a time, and cannot be combined with --remove, --resume, --back or "
                "--all-apps.",
                hint="Example: bulkhead db.restore --to '10 min ago' --table shop_order",
            )
        name = shlex.join([RESTORE, "--to", str(to), "--table", table])
        with session(name, yes, dry_run, select=one(app)) as started:
            restore_table(*started, table, str(to), into)
        return
    with connected("db.restore", select=all_or_one(app)) as (inventory, connections):
        if into is not None:
            copying = Operation(inventory, f"{RESTORE} --into {into}", yes, dry_run)
            copy.operate(copying, connections, into, to=to, remove=remove)
            return
        name = f"{RESTORE} --to '{to}'" if to else RESTORE
        if application.is_selected(inventory, to, all_apps=all_apps):
            application.operate(Operation(inventory, name, yes, dry_run), connections, str(to))
            return
        restoring = Operation(inventory, name, yes, dry_run, kind=RESTORE)
        run.operate(restoring, connections, run.RestoreRequest(to, resume, back, no_backup))


@operation(optional_operand="host", host="The database host to restore on. Default: a standby.")
def drill(_context: Context, host: str | None = None, yes: bool = False, dry_run: bool = False) -> None:
    """Test that the database backups restore, without downtime."""
    from bulkhead.operations.commands.restore.drill import operate

    with session("db.drill", yes, dry_run) as run:
        operate(*run, host)


@operation(host="The surviving database host.")
def promote(_context: Context, host: str, yes: bool = False, dry_run: bool = False) -> None:
    """Promote the last database host after the others are lost."""
    from bulkhead.operations.commands.databases.promote import operate

    with session(f"db.promote {host}", yes, dry_run, kind="db.promote") as run:
        operate(*run, host)


@operation(
    to="The recovery target, as for db.restore. Default: the last archived commit.",
    revision="Commit, tag or branch to deploy. Default: the one that was live at that time.",
    database_only="Only set up and restore the database hosts.",
)
def recover(
    _context: Context,
    to: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    revision: str | None = None,
    database_only: bool = False,
) -> None:
    """Restore the database, volumes and application on empty hosts."""
    from bulkhead.operations.commands.recover import RecoverRequest, operate

    with session("recover", yes, dry_run) as run:
        operate(*run, RecoverRequest(to, database_only, revision))
