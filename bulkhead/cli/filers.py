"""Commands for pairs of filers."""

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation


@operation(
    optional_operand="host",
    host="The filer that takes over. Default: the standby of the only pair.",
    accept_data_loss="Use a stale copy, because the current one is lost for good.",
)
def failover(
    _context: Context,
    host: str | None = None,
    accept_data_loss: bool = False,
    without_lock: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Make the other filer of a pair the primary.

    It switches a live pair, or takes over from a dead primary. Clients keep their mounts and locks."""
    from bulkhead.operations.commands.storage.failover import operate

    name = f"filers.failover {host}" if host else "filers.failover"
    with session(name, yes, dry_run, kind="filers.failover") as run:
        operate(*run, host, accept_data_loss=accept_data_loss, without_lock=without_lock)


collection = Collection("filers", failover)
