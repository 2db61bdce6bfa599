"""Commands for maintenance mode."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation


@operation(allow="Addresses or networks that still reach the site, comma-separated.", app=ONE)
def on(
    _context: Context,
    allow: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Show users a maintenance page instead of the site."""
    from bulkhead.operations.commands.maintenance.mode import turn_on

    with session("maintenance.on", yes, dry_run, select=one(app)) as started:
        turn_on(*started, allow)


@operation(app=ONE)
def off(_context: Context, yes: bool = False, dry_run: bool = False, app: str | None = None) -> None:
    """End maintenance mode, and open the site to all users."""
    from bulkhead.operations.commands.maintenance.mode import turn_off

    with session("maintenance.off", yes, dry_run, select=one(app)) as started:
        turn_off(*started)


collection = Collection("maintenance", on, off)
