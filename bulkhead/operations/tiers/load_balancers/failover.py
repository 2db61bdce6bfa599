"""Plans and performs moves of virtual IPs.

keepalived moves an address only when its owner is in the fault state (`nopreempt`). So a move briefly puts
all other load balancers into that state for that address, with a hold that expires on each host.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from bulkhead.cluster import ledger
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.errors import CancelledError, Error, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.load_balancers import handover
from bulkhead.operations.tiers.load_balancers.balancers import HandOverState, LoadBalancers
from bulkhead.operations.tiers.load_balancers.handover import CutConnections
from bulkhead.operations.tiers.load_balancers.move import Move, owners_of
from bulkhead.operations.tiers.load_balancers.readiness import require_known, require_ready
from bulkhead.status.host_facts import HostFacts
from bulkhead.terminal import screen, tasks

# How long the connections of a public address may take to finish: a clone, an upload, a slow page.
DRAIN_SECONDS = 600
# Connections of an internal address are pooled and never finish. Their clients reconnect.
INTERNAL_DRAIN_SECONDS = 30
LONGEST_SECONDS = 86_400
NO_VIPS = "This cluster has no virtual IPs: each load balancer serves its own address."

# Plans the moves from the facts: move.home, or move.away with its first argument bound.
Choose = Callable[[tuple[VirtualAddress, ...], Mapping[str, HostFacts]], list[Move]]


def require_vips(inventory: Inventory, hint: str) -> None:
    if inventory.serves_own_addresses:
        raise RefusedError(NO_VIPS, hint=hint)


def deadline(given: str | None) -> int | None:
    """--drain-deadline in seconds."""
    return tasks.whole_number("--drain-deadline", given, most=LONGEST_SECONDS, example=120)


def drain_seconds(address: VirtualAddress, given: int | None) -> int:
    if address.in_cloud:
        return 0
    if given is not None:
        return given
    return DRAIN_SECONDS if address.kind == "public" else INTERNAL_DRAIN_SECONDS


@dataclass(frozen=True)
class MovePlan:
    """The moves, and the facts that they are based on. `states` is empty if there are no moves."""

    moves: list[Move]
    nodes: Mapping[str, HostFacts]
    states: Mapping[str, HandOverState]


def plan(addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers, choose: Choose) -> MovePlan:
    """Raises RefusedError if one of the moves is not safe."""
    nodes = known(addresses, balancers)
    moves = choose(addresses, nodes)
    if not moves:
        return MovePlan([], nodes, {})
    states = balancers.hand_over_states()
    require_ready(moves, nodes, states, balancers)
    return MovePlan(moves, nodes, states)


def known(addresses: tuple[VirtualAddress, ...], balancers: LoadBalancers) -> Mapping[str, HostFacts]:
    """The facts of all load balancers. Raises RefusedError if one is unreachable, or if an address does not
    have exactly one owner. Waits briefly for that, because keepalived may have just started."""

    def settled(nodes: Mapping[str, HostFacts]) -> bool:
        unreachable = any(node.unreachable is not None for node in nodes.values())
        return unreachable or all(len(owners_of(nodes, address)) == 1 for address in addresses)

    nodes = poll_until(
        balancers.inspect,
        settled,
        seconds=handover.SETTLE_SECONDS,
        poll_seconds=handover.POLL_SECONDS,
    )
    require_known(nodes, addresses, balancers)
    return nodes


def perform(
    moves: list[Move],
    states: Mapping[str, HandOverState],
    balancers: LoadBalancers,
    record: ledger.Record,
    *,
    seconds: int | None,
    say: Callable[[str], None] | None = None,
) -> list[CutConnections]:
    """Performs and verifies each move, then drains the old owners. `say` reports the progress of moves that
    are part of a larger step."""
    steps = screen.Steps(len(moves) + 1)
    step, note = say or steps.step, say or steps.note
    moved: dict[str, tuple[Move, float]] = {}
    try:
        for move in moves:
            step(str(move))
            limit = drain_seconds(move.address, seconds)
            # Read before the move: the hosts' own time limits start then, and must not expire before this
            # one.
            until = time.monotonic() + limit
            elapsed = handover.move(move, states, list(states), balancers, seconds=limit)
            moved[move.address.name] = (move, until)
            note(f"moved in {elapsed:.1f} s{handover.verify(move, balancers)}")
            record("moved", address=move.address.name, to=move.wanted, seconds=round(elapsed, 2))
        step("drain the connections of the old owners")
        results = handover.finish(moved, states, balancers, note, patient=seconds is not None)
    except KeyboardInterrupt:
        done = f"moved: {', '.join(moved)}" if moved else "no move was confirmed"
        raise CancelledError(
            f"Stopped (Ctrl-C); {done}. All holds were removed. Connections on the old owners drain "
            "until the deadline.",
            hint="See the owners: bulkhead status",
        ) from None
    except Error as error:
        if moved:
            error.message += (
                f"\n  Already moved: {', '.join(moved)}. Old connections drain until the deadline."
            )
        raise
    for result in results:
        name, cut = result.one.address.name, result.cut
        note(f"{name}: {_drain_result(result)}")
        record("drained", address=name, cut=None if cut is None else dict(cut))
    return results


def _drain_result(result: CutConnections) -> str:
    if result.cut is None:
        return f"{result.one.owner} did not respond; its remaining connections were closed at the deadline"
    if result.cut and result.early:
        return f"{by_port(result.cut)} were closed while requests were paused; their clients reconnect"
    if result.cut and result.one.address.in_cloud:
        return f"{by_port(result.cut)} were dropped by the cloud's network"
    return f"{by_port(result.cut)} were closed at the deadline" if result.cut else "all connections finished"


def by_port(ports: Mapping[str, int]) -> str:
    """The number of connections on each port."""
    counts = sorted(ports.items(), key=lambda entry: int(entry[0]))
    return ", ".join(f"{count} on port {port}" for port, count in counts)
