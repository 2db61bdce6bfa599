"""Finishes a drill: undoes the faults, moves the addresses back, and verifies the cluster's health.

`bulkhead drill heal` does this after an interrupted drill.
"""

from collections.abc import Mapping

from bulkhead.cluster import ledger
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Inventory, VirtualAddress
from bulkhead.config.problem import listed
from bulkhead.errors import Error, FailedError, RefusedError, SettingsError
from bulkhead.operations.commands.drills.scene import Scene
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.operations.tiers.load_balancers.failover import Choose, perform, plan
from bulkhead.operations.tiers.load_balancers.move import Move, owners_of
from bulkhead.status.host_facts import HostFacts

HEAL = "heal"
# A host may have to boot first.
HEALTHY_SECONDS = 300.0
HEALTHY_POLL_SECONDS = 2.0


def heal(
    inventory: Inventory,
    balancers: LoadBalancers,
    scene: Scene,
    drain: int | None,
    *,
    yes: bool,
    dry_run: bool,
) -> None:
    """Undoes what an interrupted drill may have left, and returns every address to its owner. `drain`: the
    drain deadline in seconds; None for the defaults."""
    operation = Operation(inventory, f"drill {HEAL}", yes, dry_run)
    hosts = listed(host.name for host in inventory.hosts("load_balancers"))
    operation.say(f"This undoes the faults of all drills on {hosts}, and returns every address to its owner.")
    if not operation.confirm("Continue?"):
        return
    with operation.record() as record:
        scene.repair_all()
        record("healed")
        undone = "All faults were undone, but"
        addresses = inventory.virtual_addresses
        bring_back(
            addresses, balancers, move.home, record, drain, f"{undone} the addresses are not on their owners"
        )
        require_healthy(
            scene, f"{undone} the cluster is not healthy", "See the problems: bulkhead lb.invariants"
        )
    operation.say("All faults were undone, and the cluster is healthy.")


def back(
    before: Mapping[str, str], addresses: tuple[VirtualAddress, ...], nodes: Mapping[str, HostFacts]
) -> list[Move]:
    """The moves that return every address to its previous owner."""
    return [
        Move(address, owner, before[address.name])
        for address in addresses
        for owner in owners_of(nodes, address)
        if owner != before[address.name]
    ]


def move_when_ready(
    addresses: tuple[VirtualAddress, ...],
    balancers: LoadBalancers,
    choose: Choose,
    record: ledger.Record,
    drain: int | None,
) -> None:
    """Moves addresses as soon as the load balancers are ready. One that was powered off or frozen takes a
    while."""
    planned = retry_until(
        lambda: plan(addresses, balancers, choose), seconds=HEALTHY_SECONDS, poll_seconds=HEALTHY_POLL_SECONDS
    )
    if planned.moves:
        perform(planned.moves, planned.states, balancers, record, seconds=drain)


def bring_back(
    addresses: tuple[VirtualAddress, ...],
    balancers: LoadBalancers,
    choose: Choose,
    record: ledger.Record,
    drain: int | None,
    message: str,
) -> None:
    """Like move_when_fit, but reports a refusal as a failure, because the drill has already changed
    something."""
    try:
        move_when_ready(addresses, balancers, choose, record, drain)
    except (RefusedError, SettingsError) as error:
        raise FailedError(
            f"{message}: {error.message}",
            hint=f"{error.hint or 'See why: bulkhead status'}\n"
            "  Then move the addresses back: bulkhead lb.failback",
        ) from None


def require_healthy(scene: Scene, message: str, hint: str) -> None:
    """Waits until all invariants hold. After a boot, SSH responds before the host can report everything."""

    def check() -> None:
        if not scene.is_healthy():
            raise FailedError("a load balancer check fails")

    try:
        retry_until(check, seconds=HEALTHY_SECONDS, poll_seconds=HEALTHY_POLL_SECONDS)
    except Error as error:
        raise FailedError(f"{message}: {error.message}", hint=hint) from None
