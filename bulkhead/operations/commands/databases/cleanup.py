"""`bulkhead db.cleanup`: drops the defaults, columns and tables that deploys have kept for older releases."""

from bulkhead.cluster import history
from bulkhead.cluster.connections import Connections
from bulkhead.config.description.application import Application
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.releases.program import call
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.hosts import AppNode
from bulkhead.terminal.text import plural

CLEANUP_SECONDS = 600


def operate(operation: Operation, connections: Connections, *, accept_loss: bool = False) -> None:
    """`accept_loss`: also drop what the migrations of a release that was rolled back have added."""
    inventory, application = operation.inventory, operation.inventory.checked_application()
    with operation.locked(connections) as actions:
        node = _live_host(inventory, connections, application)
        host, live = inventory.host(node.host), node.current
        command = f"clean-up {live} {application.wsgi or application.asgi} --keep {live}"
        command += " --accept-data-loss" * accept_loss
        planned = call(actions, host, f"{command} --dry-run", CLEANUP_SECONDS).splitlines()
        if not planned:
            rest = "" if accept_loss else " What a rolled-back release has added needs --accept-data-loss."
            operation.has_nothing_to_do(f"Nothing to clean up while release {live} is live.{rest}", live=live)
            return
        operation.say(f"Drop what the live release {live} does not need:")
        for line in planned:
            operation.say(f"  {line}")
        previous = f"release {node.previous}" if node.previous else "the previous release"
        operation.say(f"Dropped columns and tables lose their data. A rollback to {previous} may be refused.")
        if not operation.confirm("Clean up?"):
            return
        with operation.record(live=live, planned=planned):
            dropped = call(actions, host, command, CLEANUP_SECONDS).splitlines()
    operation.say(f"Cleaned up {plural(len(dropped), 'item')}.")


def _live_host(inventory: Inventory, connections: Connections, application: Application) -> AppNode:
    """A host that runs the live release. Refuses while another release may run."""
    last = history.last_rollout(history.past_operations(inventory, connections))
    if last and last.waits:
        raise RefusedError(
            f"The {last.operation} of {last.release} is unfinished.", hint=f"Finish it first: {last.again()}"
        )
    nodes = [
        node for node in facts.gather(inventory, connections, application).nodes.values() if node.current
    ]
    if not nodes:
        raise RefusedError("No reachable host runs a release.", hint="See why: bulkhead status")
    releases = {release for node in nodes for release in (node.current, node.unfinished) if release}
    if len(releases) > 1:
        raise RefusedError(
            f"The hosts run different releases: {listed(sorted(releases))}.",
            hint="For the command that finishes the deploy, run: bulkhead status",
        )
    return nodes[0]
