"""Commands for the PostgreSQL cluster."""

from pathlib import Path

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.restores import drill, promote, restore
from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import operation


def _import(
    _context: Context,
    url: str | None = None,
    passfile: str | None = None,
    one_way: bool = False,
    rehearse: bool = False,
    switch: bool = False,
    back: bool = False,
    finish: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Import an existing PostgreSQL database into the cluster."""
    from bulkhead.operations.commands.database_import.run import ImportRequest, operate

    steps = {"rehearse": rehearse, "switch": switch, "back": back, "finish": finish}
    request = ImportRequest.of(url, steps, passfile=passfile, one_way=one_way)
    with session(request.name, yes, dry_run, select=one(app)) as run:
        operate(*run, request)


_import.__name__ = "import"  # a Python keyword
import_database = operation(
    optional_operand="url",
    url="The source, as postgresql://USER@HOST/DATABASE. Omit it to show the import's progress.",
    passfile="File with the source's password, in the format of ~/.pgpass.",
    one_way="Do not replicate back to the source; disables --back.",
    rehearse="Compare all rows, and measure how long writers would wait.",
    switch="Cut over to the cluster.",
    back="Switch back to the source, keeping all changes.",
    finish="Remove the replication setup on both sides.",
    app=ONE,
)(_import)


@operation(optional_operand="host", host="The standby that takes over. Default: the most up-to-date one.")
def switchover(_context: Context, host: str | None = None, yes: bool = False, dry_run: bool = False) -> None:
    """Switch the primary to a standby, without losing a commit."""
    from bulkhead.operations.commands.databases.switchover import operate

    with session("db.switchover", yes, dry_run) as run:
        operate(*run, host)


@operation(
    optional_operand="host",
    host="Only this database host.",
    no_reboot="Restart PostgreSQL and etcd instead of rebooting.",
)
def patch(
    _context: Context,
    host: str | None = None,
    no_reboot: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Upgrade and reboot every database host, the primary last."""
    from bulkhead.operations.commands.maintenance.databases import operate

    with session("db.patch", yes, dry_run) as run:
        operate(*run, host, reboots=not no_reboot)


@operation(host="The standby to re-clone.")
def reinit(_context: Context, host: str, yes: bool = False, dry_run: bool = False) -> None:
    """Delete a standby's data, and re-clone it from the primary."""
    from bulkhead.operations.commands.databases.reinit import operate

    with session("db.reinit", yes, dry_run) as run:
        operate(*run, host)


@operation(full="Take a full backup. Default: only changes since the last backup.")
def backup(_context: Context, full: bool = False, yes: bool = False, dry_run: bool = False) -> None:
    """Take an online backup of the databases now."""
    from bulkhead.operations.commands.databases.backup import operate

    with session("db.backup", yes, dry_run) as run:
        operate(*run, is_full=full)


@operation(
    from_="The environment whose backups are copied. They are only read.",
    to="The point in time: 14:05, '2026-12-22 14:05:30 UTC', '10 min ago'. Default: now.",
    app=ONE,
)
def copy(
    _context: Context,
    from_: str | None = None,
    to: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Replace this environment's database with a copy of another's."""
    from bulkhead.operations.commands.restore.fill import operate

    with connected("db.copy", select=one(app)) as (inventory, connections):
        operate(inventory, connections, from_, to=to, yes=yes, dry_run=dry_run)


@operation(app=ONE)
def shell(_context: Context, app: str | None = None) -> int:
    """Open psql on the primary, in the application's database."""
    from bulkhead.operations.commands.databases.access import shell as operate

    with connected("db.shell", select=one(app)) as (inventory, connections):
        return operate(inventory, connections)


@operation(file="A new file, for pg_restore 17 or later.", app=ONE)
def dump(_context: Context, file: str, app: str | None = None) -> None:
    """Download a dump of the application's database."""
    from bulkhead.operations.commands.databases.access import dump as operate

    with connected("db.dump", select=one(app)) as (inventory, connections):
        operate(inventory, connections, Path(file).expanduser())


@operation(
    file="A file or directory of pg_dump, in any format. It may be gzipped.",
    no_backup="Skip the backup of the current data.",
    app=ONE,
    search_path="The application's schemas, with commas. Default: as the dump shows.",
)
def load(
    _context: Context,
    file: str,
    no_backup: bool = False,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
    search_path: str | None = None,
) -> None:
    """Replace the application's database with a dump."""
    from bulkhead.operations.commands.restore.load import operate

    schemas = [name.strip().strip('"') for name in search_path.split(",")] if search_path else []
    with session("db.load", yes, dry_run, select=one(app)) as run:
        operate(*run, Path(file).expanduser(), backup=not no_backup, schemas=schemas)


@operation(app=ONE, accept_data_loss="Also drop the columns and tables of releases that were rolled back.")
def cleanup(
    _context: Context,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
    accept_data_loss: bool = False,
) -> None:
    """Drop the columns, tables and defaults kept for a rollback."""
    from bulkhead.operations.commands.databases.cleanup import operate

    with session("db.cleanup", yes, dry_run, select=one(app)) as run:
        operate(*run, accept_loss=accept_data_loss)


collection = Collection(
    "db",
    *(switchover, patch, reinit, backup, import_database, restore, drill, promote),
    *(copy, shell, dump, load, cleanup),
)
