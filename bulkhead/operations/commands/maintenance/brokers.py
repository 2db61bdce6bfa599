"""`bulkhead brokers.restart`: restarts every broker, one at a time."""

from dataclasses import dataclass

from bulkhead.cluster import rabbitmq
from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.rolling import Action, Plan, roll
from bulkhead.operations.skeleton.service import Report
from bulkhead.operations.tiers.brokers.service import (
    Brokers,
    BrokerService,
    NotNowError,
    trouble,
)
from bulkhead.status.tiers.brokers import facts as broker_facts


@dataclass(frozen=True)
class Step:
    host: str
    led_queues: tuple[str, ...]  # queues

    def __str__(self) -> str:
        return f"{self.host}  leads {listed(self.led_queues)}"


def plan(brokers: Brokers) -> list[Step]:
    """All brokers in inventory order. Raises RefusedError if the cluster cannot spare one now."""
    nodes = brokers.inspect()
    reason = trouble(nodes, brokers.command)
    if reason is not None:
        raise reason
    cluster = rabbitmq.best(broker_facts.clusters(nodes.values()))
    queues = cluster.queues or () if cluster else ()
    return [Step(name, tuple(queue.name for queue in queues if queue.leader == name)) for name in nodes]


def restart(operation: Operation, connections: Connections) -> None:
    inventory = operation.inventory
    if not inventory.hosts("brokers"):
        raise RefusedError(
            f"The inventory has no brokers ({inventory.sources}).",
            hint="To add them, see docs/tuning.md#brokers.",
        )
    with operation.locked(connections) as actions:
        run(operation, Brokers(inventory, connections, actions))


def run(operation: Operation, brokers: Brokers) -> None:
    hosts = {step.host: f"leads {listed(step.led_queues)}" for step in plan(brokers)}

    def restart_one(host: str, _report: Report) -> None:
        """The host's program drains the broker, and completes the restart even without the controller."""
        try:
            brokers.restart(host)
        except NotNowError as error:
            raise RefusedError(error.message, hint="See why: bulkhead status") from None

    title = "These brokers restart, one at a time. Each first transfers the leadership of its queues:"
    action = Action("restart", "restarted", restart_one, drains=False)
    roll(operation, Plan(title, hosts, action, [BrokerService(hosts, brokers)]))
