"""`bulkhead workers.restart`: restarts the workers of every host, one host at a time."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.rolling import Action, Plan, roll
from bulkhead.operations.skeleton.service import Report
from bulkhead.operations.tiers.workers.cluster import (
    WorkerCluster,
    require_brokers,
    require_node,
    wait_served,
)
from bulkhead.operations.tiers.workers.service import WorkerService


def plan_restart(cluster: WorkerCluster) -> tuple[list[str], list[str]]:
    """The hosts to restart, in inventory order, and the drained hosts, which are skipped."""
    nodes, brokers = cluster.inspect()
    releases = {name: require_node(name, nodes, cluster).release for name in nodes}
    require_brokers(brokers, cluster.tier)
    drained = [name for name, release in releases.items() if release and release.drained is not None]
    undeployed = [name for name, release in releases.items() if release and release.current is None]
    if undeployed:
        raise RefusedError(
            f"{listed(undeployed)} has no release yet.", hint=cluster.tier.command_line("deploy")
        )
    hosts = [name for name in nodes if name not in drained]
    if not hosts:
        raise RefusedError(
            "Every worker host is drained, so there is nothing to restart.",
            hint=cluster.tier.command_line("undrain", drained[0]),
        )
    return hosts, drained


def restart(operation: Operation, connections: Connections) -> None:
    with operation.locked(connections) as actions:
        run_restart(operation, WorkerCluster(operation.inventory, connections, actions))


def run_restart(operation: Operation, cluster: WorkerCluster) -> None:
    hosts, drained = plan_restart(cluster)
    tier = cluster.tier
    notes = [
        *(
            f"Tasks of {queue} have {seconds} s to finish. Longer ones are interrupted."
            for queue, seconds in tier.deadlines.items()
        ),
        *(
            f"Process {name} has {seconds} s to exit."
            for name, seconds in {**tier.processes, **tier.singles}.items()
        ),
        *(f"{name} is drained, so it is skipped." for name in drained),
    ]
    if len(hosts) == 1:
        notes.append(f"Jobs wait while {hosts[0]}, the only active worker host, restarts.")

    def restart_one(host: str, report: Report) -> None:
        for line in cluster.restart(host).splitlines():
            report(line)
        wait_served(host, cluster)

    title = "The workers of these hosts restart, one host and one service at a time:"
    action = Action("restart the workers", "restarted", restart_one, drains=False)
    roll(operation, Plan(title, dict.fromkeys(hosts, ""), action, [WorkerService(hosts, cluster)], notes))
