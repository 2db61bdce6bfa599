"""Commands that add, replace and remove hosts."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation

HOST = "A host, or several: db4,db5."
TIER = "Remove it from this group only, or several: databases,caches. Its other tiers keep running."


def _operate(command: str, operand: str, *, yes: bool, dry_run: bool, tier: str | None = None) -> None:
    from bulkhead.operations.commands.hosts import run

    names, tiers = run.names_of(operand), run.tiers_in(tier)
    name = f"{command} {','.join(names)}" + (f" --tier {','.join(tiers)}" if tiers else "")
    with session(name, yes, dry_run, kind=command) as arguments:
        run.operate(*arguments, names, tiers)


@operation(host=HOST)
def add(_context: Context, host: str, yes: bool = False, dry_run: bool = False) -> None:
    """Put a host into service after adding it to the inventory."""
    _operate("host.add", host, yes=yes, dry_run=dry_run)


@operation(host=HOST)
def replace(_context: Context, host: str, yes: bool = False, dry_run: bool = False) -> None:
    """Replace a host with a freshly installed one of the same name.

    If the old host still runs, this removes it from the cluster. Rebuild it, then run the command again.
    """
    _operate("host.replace", host, yes=yes, dry_run=dry_run)


@operation(host=HOST, tier=TIER)
def remove(
    _context: Context, host: str, yes: bool = False, dry_run: bool = False, tier: str | None = None
) -> None:
    """Remove a host from the cluster permanently.

    Run it while the host is in the inventory, and again after you have deleted it there.
    """
    _operate("host.remove", host, yes=yes, dry_run=dry_run, tier=tier)


@operation(host="A host of the inventory.")
def ssh(_context: Context, host: str) -> int:
    """Open a shell on a host, with the inventory's SSH settings."""
    from bulkhead.cluster.interactive import session as open_shell
    from bulkhead.config.inventory import load

    return open_shell(load().host(host))


collection = Collection("host", add, replace, remove)
