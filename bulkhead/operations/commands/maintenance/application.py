"""`bulkhead app.restart`: replaces the application's processes, one host at a time."""

from bulkhead.cluster.connections import Connections
from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.application import facts
from bulkhead.operations.tiers.application.cluster import DeployCluster
from bulkhead.operations.tiers.application.probes import ServerProbes
from bulkhead.terminal.screen import Steps
from bulkhead.terminal.text import plural


def restart(operation: Operation, connections: Connections) -> None:
    inventory, application = operation.inventory, operation.inventory.checked_application()
    with operation.locked(connections) as actions:
        state = facts.gather(inventory, connections, application)
        nodes = {name: node for name, node in state.nodes.items() if node.current}
        if not nodes:
            raise RefusedError("No reachable host runs a release.", hint="See why: bulkhead status")
        operation.say(f"Restart {application.name} on {', '.join(nodes)}, one host at a time.")
        operation.say("Requests and tasks finish first. Only a deploy applies changed settings.")
        for name in sorted({*state.lost, *state.nodes} - nodes.keys()):
            operation.say(f"Left out {name}: {state.lost.get(name, 'it does not run the live release.')}")
        if not operation.confirm("Restart?"):
            return
        cluster, steps = DeployCluster(inventory, connections, actions, application), Steps(len(nodes))
        probes = ServerProbes(inventory, connections, application)
        with operation.record(hosts=list(nodes)):
            for name, node in nodes.items():
                steps.step("restart", host=name)
                for line in cluster.reload(name).splitlines():
                    steps.note(line, host=name)
                if node.has_pools and (problems := probes.verify_release(name, str(node.current))):
                    raise FailedError(
                        f"{name} is unhealthy, so no further host restarts: {'; '.join(problems)}.",
                        hint=f"See why: bulkhead logs {name} --errors",
                    )
    operation.say(f"Restarted {application.name} on {plural(len(nodes), 'host')}.")
