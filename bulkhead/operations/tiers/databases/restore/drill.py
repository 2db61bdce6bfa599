"""A restore drill: a database host restores a copy to a random point in time, verifies it, and deletes it."""

import secrets

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import CancelledError, RefusedError
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.status.units import duration
from bulkhead.terminal import screen

DRILL = "drill"
MARKER_SECONDS = 60  # default of the role


def choose_host(databases: Databases) -> str:
    """A standby, or else the primary."""
    primary = databases.leader()
    host = next((name for name in reversed(databases.reachable()) if name != primary), primary)
    if host is None:
        raise RefusedError("No database host is available.", hint="See why: bulkhead status")
    return host


def start(databases: Databases, host: Host) -> str:
    """Returns the drill's ID."""
    id = secrets.token_hex(4)
    databases.begin_drill(host.name, id, int(host.literal("restore_marker_seconds", MARKER_SECONDS)))
    return id


def follow(inventory: Inventory, connections: Connections, host: str, id: str) -> str:
    """Waits for the drill, and returns its result as text. Raises HostError if it fails.

    It changes nothing that another operation needs, so this needs no lock."""
    databases = Databases(inventory, connections, Actions(connections, None))
    steps = screen.Steps(1)
    steps.step("restore drill", host=host)
    try:
        databases.follow(host, DRILL, id, steps.note)
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C). {host} continues the drill.", hint="See its result later: bulkhead status"
        ) from None
    target = databases.state(host, DRILL)["wish"]["target"]
    elapsed = duration(round(steps.elapsed_seconds))
    return f"Restored to {target} in {elapsed}. The marker row is present, and tables and indexes are intact."
