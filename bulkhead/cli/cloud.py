"""Commands for the hosts and network of a cloud environment."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.terminal.tasks import operation


@operation()
def plan(_context: Context) -> None:
    """Show how the cloud differs from the environment's description."""
    from bulkhead.operations.commands.cloud.run import plan as operate

    operate()


@operation(remove="Also remove hosts that are no longer described.")
def apply(_context: Context, remove: bool = False, yes: bool = False, dry_run: bool = False) -> None:
    """Create or update the hosts and network, and write hosts.yml."""
    from bulkhead.operations.commands.cloud.run import apply as operate

    operate(remove=remove, yes=yes, dry_run=dry_run)


@operation(host="The host to rebuild.", unchecked="Replace it even if the cluster has other problems.")
def replace(
    _context: Context,
    host: str,
    unchecked: bool = False,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Rebuild a host, keeping its address and data disk."""
    from bulkhead.operations.commands.cloud.run import replace as operate

    operate(host, unchecked=unchecked, without_lock=without_lock, yes=yes, dry_run=dry_run)


@operation()
def destroy(_context: Context, yes: bool = False, dry_run: bool = False) -> None:
    """Remove everything that cloud.apply created, except data disks."""
    from bulkhead.operations.commands.cloud.run import destroy as operate

    operate(yes=yes, dry_run=dry_run)


@operation()
def policies(_context: Context) -> None:
    """Print the IAM policies for operators and hosts, as JSON."""
    from bulkhead.operations.commands.cloud.run import policies as operate

    operate()


collection = Collection("cloud", plan, apply, replace, destroy, policies)
