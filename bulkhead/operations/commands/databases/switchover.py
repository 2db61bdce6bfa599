"""`bulkhead db.switchover`: promotes a standby without losing a commit."""

from bulkhead.cluster.connections import Connections
from bulkhead.errors import CancelledError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.members import (
    Members,
    require,
)
from bulkhead.operations.tiers.databases.switchover import hand_over, plan, wait_for_return
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen


def operate(operation: Operation, connections: Connections, host: str | None = None) -> None:
    require(operation.inventory, host)
    with operation.locked(connections) as actions:
        run(operation, Members(operation.inventory, connections, actions), host)


def run(operation: Operation, members: Members, host: str | None = None) -> None:
    planned = plan(members, host)
    if planned is None:
        operation.has_nothing_to_do(f"{host} is already the primary.")
        return
    operation.say(
        f"{planned.candidate} takes over from {planned.leader}. It is {byte_count(planned.lag_bytes)} behind."
    )
    operation.say(
        f"Requests and new connections wait for a few seconds. Open connections to {planned.leader} are "
        "closed."
    )
    if not operation.confirm("Switch over?"):
        return
    steps = screen.Steps(3)
    with operation.record(host=planned.candidate) as record:
        try:
            steps.step(f"takes over from {planned.leader}", host=planned.candidate)
            hand_over(planned, members)
            record("leads", host=planned.candidate)
            steps.step("accepts writes", host=planned.candidate)
            wait_for_return(planned, members)
            steps.step(f"is a standby of {planned.candidate}", host=planned.leader)
        except KeyboardInterrupt:
            raise CancelledError(
                "Stopped (Ctrl-C). A switchover that has started still completes.",
                hint="Check which host is the primary: bulkhead status",
            ) from None
    operation.say(f"{planned.candidate} is the primary.")
