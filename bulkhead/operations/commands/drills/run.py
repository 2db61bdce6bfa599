"""`bulkhead drill FAULT` and `bulkhead drill heal`: validates the options, takes the lock, and starts."""

from dataclasses import dataclass

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.drills import budgets
from bulkhead.operations.commands.drills.drill import Drill
from bulkhead.operations.commands.drills.faults import FAULTS
from bulkhead.operations.commands.drills.recovery import HEAL, heal
from bulkhead.operations.commands.drills.scene import Scene
from bulkhead.operations.skeleton.containers import Nodes
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.operations.tiers.load_balancers.failover import deadline, require_vips
from bulkhead.terminal import tasks

# Requests per second over all addresses. The load balancers' rate limit per client is far higher.
RATE, MOST_RATE = 60, 200
DURATION_SECONDS, LONGEST_SECONDS = 10, 120


@dataclass(frozen=True)
class DrillRequest:
    """The command line of `bulkhead drill`."""

    fault: str
    rate: str | None = None
    duration: str | None = None
    live: str | None = None  # the name of an environment that is not a lab
    drain_deadline: str | None = None
    yes: bool = False
    dry_run: bool = False


def operate(inventory: Inventory, connections: Connections, request: DrillRequest) -> int:
    """Returns the exit code."""
    rate = tasks.whole_number("--rate", request.rate, most=MOST_RATE, example=RATE)
    seconds = tasks.whole_number(
        "--duration", request.duration, most=LONGEST_SECONDS, example=DURATION_SECONDS
    )
    drain = deadline(request.drain_deadline)
    if request.fault != HEAL and request.fault not in FAULTS:
        raise SettingsError(
            f"There is no drill {request.fault!r}.", hint=f"Drills: {', '.join(FAULTS)}; and {HEAL}."
        )
    if request.fault == HEAL and (rate or seconds):
        raise SettingsError(f"{HEAL} takes neither --rate nor --duration.", hint="Omit them.")
    require_vips(
        inventory, "Drills test their failover. To test the loss of a host, stop it: docs/load-balancers.md"
    )
    limits = budgets.budgets_of(inventory)
    require_live_flag(inventory, request)
    operation = Operation(inventory, f"drill {request.fault}", request.yes, request.dry_run)
    with operation.locked(connections) as actions:
        balancers = LoadBalancers(inventory, connections, actions)
        scene = Scene(inventory, connections, actions)
        if request.fault == HEAL:
            heal(inventory, balancers, scene, drain, yes=request.yes, dry_run=request.dry_run)
            return 0
        drill = Drill(
            inventory, balancers, scene, request.fault, rate or RATE, seconds or DURATION_SECONDS, drain
        )
        return drill.run(limits, yes=request.yes, dry_run=request.dry_run)


def require_live_flag(inventory: Inventory, request: DrillRequest) -> None:
    """A lab may be broken at any time. Any other environment has to be named with --live."""
    name = inventory.environment_name
    lab = Nodes.of(inventory) is not None
    if lab and request.live is not None:
        raise SettingsError(f"{name} is a lab, and --live is for other environments.", hint="Omit --live.")
    if not lab and request.live is None and request.fault != HEAL:
        raise RefusedError(
            f"{name} is not a lab: this fault would affect its users.",
            hint=f"To run it anyway: bulkhead drill {request.fault} --live {name}",
        )
    if request.live is not None and request.live != name:
        raise SettingsError(
            f"--live is {request.live!r}, but the inventory's environment ({inventory.sources}) is {name}.",
            hint="Choose another environment: bulkhead --environment NAME drill ...",
        )
