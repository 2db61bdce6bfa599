"""`bulkhead db.drill`: restores a copy to a random point in time, verifies it, and deletes it."""

import secrets

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, RefusedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.status.units import duration
from bulkhead.terminal import screen

DRILL = "drill"
MARKER_SECONDS = 60  # default of the role


def operate(operation: Operation, connections: Connections, host: str | None) -> None:
    inventory = operation.inventory
    hosts = {database.name: database for database in inventory.hosts("databases")}
    if not hosts:
        raise RefusedError(f"The inventory has no databases ({inventory.sources}).")
    if host is not None and host not in hosts:
        raise SettingsError(f"{host} is not a database host.", hint=f"Database hosts: {listed(hosts)}.")
    # It changes nothing that another operation needs, so it holds the lock only while it starts.
    with operation.locked(connections) as actions:
        databases = Databases(inventory, connections, actions)
        primary = databases.leader()
        host = host or next((name for name in reversed(databases.reachable()) if name != primary), primary)
        if host is None:
            raise RefusedError("No database host is available.", hint="See why: bulkhead status")
        operation.say(
            f"Restore a copy on {host} to a random time since the last backup, verify it, and delete it."
        )
        operation.say("The live cluster keeps serving.")
        if not operation.confirm("Start the drill?"):
            return
        id = secrets.token_hex(4)
        with operation.record(host=host):
            databases.begin_drill(
                host, id, int(hosts[host].literal("restore_marker_seconds", MARKER_SECONDS))
            )
    databases = Databases(inventory, connections, Actions(connections, None))
    steps = screen.Steps(1)
    steps.step("drill", host=host)
    try:
        databases.follow(host, DRILL, id, steps.note)
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C). {host} continues the drill.", hint="See its result later: bulkhead status"
        ) from None
    target = databases.state(host, DRILL)["wish"]["target"]
    elapsed = duration(round(steps.elapsed_seconds))
    operation.say(
        f"Restored to {target} in {elapsed}. The marker row is present, and tables and indexes are intact."
    )
