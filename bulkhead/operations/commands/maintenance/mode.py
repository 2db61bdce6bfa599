"""`bulkhead maintenance.on` and `maintenance.off`: the load balancers show a page instead of the site."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import Error, FailedError, PartialError, SettingsError
from bulkhead.node.errors import Refusal
from bulkhead.node.load_balancers.haproxy_block import checked
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers.access import MAINTENANCE


def turn_on(operation: Operation, connections: Connections, allow: str | None) -> None:
    try:
        networks = [checked("client", text) for text in (allow or "").replace(",", " ").split()]
    except Refusal as error:
        raise SettingsError(f"--allow: {error}") from None
    exceptions = f", except for {listed(networks)}" if networks else ""
    operation.say(f"Users get the maintenance page, with status 503{exceptions}.")
    operation.say("Workers, schedulers, open streams and TCP pools keep running.")
    if operation.confirm("Close the site?"):
        _switch(operation, connections, "on", *networks)
        operation.say(
            "Maintenance mode is on. To open the site, run: "
            + operation.inventory.command_line("maintenance.off")
        )


def turn_off(operation: Operation, connections: Connections) -> None:
    if operation.confirm("Open the site to all users?"):
        _switch(operation, connections, "off")
        operation.say("Maintenance mode is off.")


def _switch(operation: Operation, connections: Connections, state: str, *networks: str) -> None:
    hosts = operation.inventory.hosts("load_balancers")
    with operation.locked(connections, if_possible=True) as actions, operation.record(allowed=networks):
        outcomes = connections.map_hosts(
            hosts, lambda host: MAINTENANCE.of(host.suffix).run(actions, host, state, *networks)
        )
        errors = {name: outcome for name, outcome in outcomes.items() if isinstance(outcome, Error)}
        if not errors:
            return
        switched = [name for name in outcomes if name not in errors]
        result = f"is {state} only on {listed(switched)}" if switched else "is unchanged"
        raise (PartialError if switched else FailedError)(
            "\n  ".join([f"Maintenance mode {result}.", *(error.message for error in errors.values())]),
            hint="Run this again when the other hosts are back.",
        )
