"""The detached runs of `app.run` on the hosts (node/release/runs.py)."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.errors import Error
from bulkhead.node.release.runs import Record
from bulkhead.operations.releases.manifest import PROGRAM

WARNING_SECONDS = 10.0  # a dead host must not delay a restore


def gather(
    inventory: Inventory, connections: Connections, seconds: float | None = None
) -> tuple[list[Record], dict[str, Error]]:
    """The runs of all hosts, oldest first, and the error of each host that cannot list its own."""
    runs: list[Record] = []
    errors: dict[str, Error] = {}
    for own in inventory.per_application:
        hosts = {host.name: host for group in ("workers", "app_servers") for host in own.hosts(group)}
        results = connections.map_hosts(
            hosts.values(),
            lambda host: PROGRAM.of(host.suffix).json(connections, host, "runs"),
            timeout_seconds=seconds,
        )
        for name, result in results.items():
            if isinstance(result, Error):
                errors[name] = result
            else:
                runs += [{"application": own.application_name, "host": name, **run} for run in result]
    return sorted(runs, key=lambda run: run["started"]), errors


def warnings(inventory: Inventory, connections: Connections, consequence: str) -> list[str]:
    """A line for each run that is still running on a reachable host."""
    return [
        f"The detached run {run['id']} on {run['host']} {consequence}."
        for run in gather(inventory, connections, WARNING_SECONDS)[0]
        if run["state"] == "running"
    ]
