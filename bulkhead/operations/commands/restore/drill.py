"""`bulkhead db.drill`: restores a copy to a random point in time, verifies it, and deletes it."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore import drill
from bulkhead.operations.tiers.databases.restore.cluster import Databases


def operate(operation: Operation, connections: Connections, host: str | None) -> None:
    inventory = operation.inventory
    hosts = {database.name: database for database in inventory.hosts("databases")}
    if not hosts:
        raise RefusedError(f"The inventory has no databases ({inventory.sources}).")
    if host is not None and host not in hosts:
        raise SettingsError(f"{host} is not a database host.", hint=f"Database hosts: {listed(hosts)}.")
    with operation.locked(connections) as actions:
        databases = Databases(inventory, connections, actions)
        host = host or drill.choose_host(databases)
        operation.say(
            f"Restore a copy on {host} to a random time since the last backup, verify it, and delete it."
        )
        operation.say("The live cluster keeps serving.")
        if not operation.confirm("Start the drill?"):
            return
        with operation.record(host=host):
            id = drill.start(databases, hosts[host])
    operation.say(drill.follow(inventory, connections, host, id))
