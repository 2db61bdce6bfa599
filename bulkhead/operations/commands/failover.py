"""`bulkhead lb.failover` and `bulkhead lb.failback`: planned moves of virtual IPs."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import VirtualAddress
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import checks
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.operations.tiers.load_balancers.failover import (
    INTERNAL_DRAIN_SECONDS,
    NO_VIPS,
    Choose,
    by_port,
    deadline,
    drain_seconds,
    perform,
    plan,
    require_vips,
)


def operate(
    operation: Operation,
    connections: Connections,
    choose: Choose,
    *,
    target: str | None = None,
    drain_deadline: str | None = None,
    without_lock: str | None = None,
) -> None:
    """Performs the moves that `choose` returns. `what` is the command's operand, for the ledger."""
    seconds = deadline(drain_deadline)
    if operation.inventory.serves_own_addresses and operation.name == "lb.failback":
        operation.say(f"{NO_VIPS} Nothing to do.")
        return
    require_vips(
        operation.inventory, f"To send a host's clients elsewhere: bulkhead lb.drain {target or 'HOST'}"
    )
    with operation.locked(connections, without=without_lock, may_go_without=True) as actions:
        balancers = LoadBalancers(operation.inventory, connections, actions)
        run(operation, balancers, choose, target=target, seconds=seconds)


def run(
    operation: Operation,
    balancers: LoadBalancers,
    choose: Choose,
    *,
    target: str | None = None,
    seconds: int | None = None,
) -> None:
    """`seconds`: how long connections may take to finish; None for the defaults."""
    addresses = operation.inventory.virtual_addresses
    planned = plan(addresses, balancers, choose)
    moves, states = planned.moves, planned.states
    if not moves:
        operation.has_nothing_to_do("Every virtual IP is already on its owner. Nothing to do.", host=target)
        return
    tolerated = checks.before(checks.Scope.of(moves), addresses, planned.nodes, states, balancers)
    operation.say("These virtual IPs move, one at a time:")
    for move in moves:
        ports = by_port(states[move.owner].connections.get(move.address.address, {})) or "none"
        operation.say(f"  {move}; open connections: {ports}; {_drain_policy(move.address, seconds)}")
    if not operation.confirm("Move them?"):
        return
    with operation.record(host=target, moves=[str(move) for move in moves]) as record:
        perform(moves, states, balancers, record, seconds=seconds)
        checks.after(f"Moved: {', '.join(map(str, moves))}.", addresses, balancers, tolerated)


def _drain_policy(address: VirtualAddress, seconds: int | None) -> str:
    if address.in_cloud:
        return "the cloud's network drops them"
    if address.kind == "internal" and seconds is None:
        return f"they are closed once no long transaction is running, within {INTERNAL_DRAIN_SECONDS} s"
    return f"deadline {drain_seconds(address, seconds)} s"
