"""`bulkhead db.restore --to TIME --into HOST`: a copy beside the live cluster, to inspect earlier data."""

import secrets
from collections.abc import Mapping
from datetime import UTC, datetime

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, RefusedError, SettingsError
from bulkhead.operations.skeleton.moment import Moment, parse
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.operations.tiers.databases.restore.plan import (
    SPARE_BYTES,
    DatabaseHost,
    require_possible,
)
from bulkhead.operations.tiers.databases.restore.program import Order
from bulkhead.operations.tiers.databases.restore.source import Source
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen

COPY = "copy"
SOCKET = "/var/lib/postgresql/restore/copy/socket"


def operate(
    operation: Operation, connections: Connections, host: str, *, to: str | None, remove: bool
) -> None:
    inventory = operation.inventory
    require_database_host(inventory, host)
    if remove:
        with operation.locked(connections) as actions:
            _remove(operation, Databases(inventory, connections, actions), host)
        return
    if to is not None:
        # Only the start needs the lock. Deploys may continue during a long copy.
        with operation.locked(connections) as actions:
            if not _start_copy(operation, Databases(inventory, connections, actions), host, to):
                return
    _follow(operation, Databases(inventory, connections, Actions(connections, None)), host)


def require_database_host(inventory: Inventory, host: str) -> None:
    names = [database.name for database in inventory.hosts("databases")]
    if host not in names:
        raise SettingsError(
            f"{host} is not a database host, so it has neither PostgreSQL nor access to the backups.",
            hint=f"Database hosts: {listed(names)}.",
        )


def _remove(operation: Operation, databases: Databases, host: str) -> None:
    if databases.state(host, COPY)["wish"] is None:
        raise RefusedError(f"There is no copy on {host}.")
    if operation.confirm(f"Delete the copy on {host}?"):
        databases.remove(host, COPY)
        operation.say(f"Deleted the copy on {host}.")


def _start_copy(operation: Operation, databases: Databases, host: str, to: str) -> bool:
    """Whether a copy was started."""
    moment = parse(to, datetime.now(UTC).astimezone())
    if databases.state(host, COPY)["wish"] is not None:
        raise RefusedError(
            f"{host} already has a copy.",
            hint=f"Use it: {_command(host)}\n  Or delete it: {_command(host)} --remove",
        )
    members = databases.inspect()
    source = choose_backup(databases, moment, members, host)
    backup = source.backup
    operation.say(f"Copy PostgreSQL as it was at {moment} to {host}, beside its live member")
    if moment.assumed:
        operation.say(f"  --to has no time zone, so this machine's is used: {moment.assumed}")
    operation.say(f"  backup      {backup.label} ({backup.kind}, {byte_count(backup.bytes)})")
    operation.say("  The live cluster keeps serving. The copy accepts only local connections.")
    if not operation.confirm("Create the copy?"):
        return False
    with operation.record(host=host) as record:
        start(databases, members, host, order_for(moment, source))
        record("started", host=host)
    return True


def primary_of(members: Mapping[str, DatabaseHost]) -> DatabaseHost | None:
    return next((member for member in members.values() if member.is_primary and not member.foreign), None)


def order_for(moment: Moment, source: Source) -> Order:
    label = source.backup.label
    return Order(secrets.token_hex(4), moment.for_postgres, label, source.timeline, source.repository)


def start(databases: Databases, members: Mapping[str, DatabaseHost], host: str, order: Order) -> None:
    """Starts the copy, which continues on the host without the controller."""
    if primary := primary_of(members):
        databases.archive_present(primary.host)  # the target time may be a moment ago
    databases.begin(host, COPY, order)


def choose_backup(
    databases: Databases,
    moment: Moment,
    members: Mapping[str, DatabaseHost],
    host: str,
) -> Source:
    """The backup for a copy on this host. Raises RefusedError if there is none, or no space for it."""
    member, primary = members[host], primary_of(members)
    require_possible(moment, member)
    source = databases.source(host, moment, primary.timeline if primary else None)
    needed = source.backup.bytes + max(member.reserve_bytes, SPARE_BYTES)
    if member.free_bytes < needed:
        raise RefusedError(
            f"{member.host} has too little disk space: the copy needs "
            f"{byte_count(needed)}, and {byte_count(member.free_bytes)} are free.",
            hint="Choose another database host, or free space there.",
        )
    return source


def _follow(operation: Operation, databases: Databases, host: str) -> None:
    order = databases.state(host, COPY)["wish"]
    if order is None:
        raise RefusedError(f"There is no copy on {host}.", hint=f"Create one: {_command(host)} --to TIME")
    steps = screen.Steps(1)
    steps.step(f"copy of {order['target']}", host=host)
    try:
        databases.follow(host, COPY, order["id"], steps.note)
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C). {host} continues restoring the copy.",
            hint=f"Follow it: {_command(host)}\n  Delete it: {_command(host)} --remove",
        ) from None
    inventory = operation.inventory
    on_copy = f"{ssh_command(inventory.host(host))} sudo -iu postgres"
    operation.say(f"The copy is running on {host}. Connect to it:")
    operation.say(f"  {on_copy} psql -h {SOCKET} {inventory.application['name']}")
    operation.say("Delete the copy:")
    operation.say(f"  {_command(host)} --remove")


def _command(host: str) -> str:
    return f"bulkhead db.restore --into {host}"
