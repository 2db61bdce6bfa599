"""Commands for the backups of volumes."""

from invoke.context import Context

from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation


@operation(
    optional_operand="volume",
    volume="Only the volume with this ID. Default: all.",
    accept_deletions="Confirm that most of the volume's files were deleted on purpose.",
)
def backup(
    _context: Context,
    volume: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    accept_deletions: bool = False,
) -> None:
    """Take an online backup of the volumes now."""
    from bulkhead.operations.commands.volume_backups.work import back_up

    name = f"volumes.backup {volume} --accept-deletions" if accept_deletions else "volumes.backup"
    with session(name, yes, dry_run, kind="volumes.backup") as run:
        back_up(*run, volume, accept_deletions=accept_deletions)


@operation(optional_operand="volume", volume="Only the host of this volume. Default: all.")
def drill(_context: Context, volume: str | None = None, yes: bool = False, dry_run: bool = False) -> None:
    """Test that the volume backups restore."""
    from bulkhead.operations.commands.volume_backups.work import drill as operate

    with session("volumes.drill", yes, dry_run) as run:
        operate(*run, volume)


@operation(
    optional_operand="path",
    volume="The volume's ID.",
    path="A directory or file in it, such as repositories/17. Default: the entire volume.",
    to="The point in time: 14:05, '2026-12-22 14:05:30 UTC'. Default: the last good backup.",
    into="Directory on the volume's host. Default: beside the live data, or in place if there is none.",
)
def restore(
    _context: Context,
    volume: str,
    path: str | None = None,
    to: str | None = None,
    into: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Restore a repository or an entire volume from a backup."""
    from bulkhead.operations.commands.volume_backups.restore import RestoreRequest, operate

    parts = ["volumes.restore", volume, *([path] if path else []), *([f"--to '{to}'"] if to else [])]
    name = " ".join([*parts, *([f"--into {into}"] if into else [])])
    request = RestoreRequest(volume, path or "", to, into or "")
    with session(name, yes, dry_run, kind="volumes.restore") as run:
        operate(*run, request)
