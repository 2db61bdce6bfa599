"""`bulkhead drill`: validates the options, takes the lock, and starts."""

from dataclasses import dataclass

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.commands.drills import acceptance, budgets
from bulkhead.operations.commands.drills.acceptance import ACCEPTANCE
from bulkhead.operations.commands.drills.drill import Drill
from bulkhead.operations.commands.drills.faults import FAILED, FAULTS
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
    if request.fault not in (ACCEPTANCE, HEAL, *FAULTS):
        raise SettingsError(
            f"There is no drill {request.fault!r}.",
            hint=f"Drills: {ACCEPTANCE}, {', '.join(FAULTS)}; and {HEAL}.",
        )
    if request.fault == HEAL and (rate or seconds):
        raise SettingsError(f"{HEAL} takes neither --rate nor --duration.", hint="Omit them.")
    if request.fault == ACCEPTANCE and seconds:
        raise SettingsError(f"{ACCEPTANCE} takes no --duration.", hint="Omit it.")
    if request.fault in FAULTS:
        require_vips(inventory, f"This drill tests their failover. Run: bulkhead drill {ACCEPTANCE}")
    limits = budgets.budgets_of(inventory)
    require_live_flag(inventory, request)
    operation = Operation(inventory, f"drill {request.fault}", request.yes, request.dry_run)
    if request.fault == ACCEPTANCE:
        return acceptance.operate(operation, connections, rate or acceptance.RATE, limits[FAILED], drain)
    with operation.locked(connections) as actions:
        if request.fault == HEAL:
            has_returned = acceptance.return_hosts(operation, connections, actions, drain)
            if not inventory.virtual_addresses:
                if not has_returned:
                    operation.has_nothing_to_do("No drill has left a host out of service. Nothing to do.")
                return 0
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
    """A lab may be broken at any time. For a fault, any other environment has to be named with --live."""
    name = inventory.environment_name
    lab = Nodes.of(inventory) is not None
    if lab and request.live is not None:
        raise SettingsError(f"{name} is a lab, and --live is for other environments.", hint="Omit --live.")
    if not lab and request.live is None and request.fault in FAULTS:
        raise RefusedError(
            f"{name} is not a lab: this fault would affect its users.",
            hint=f"To run it anyway: bulkhead drill {request.fault} --live {name}",
        )
    if request.live is not None and request.live != name:
        raise SettingsError(
            f"--live is {request.live!r}, but the inventory's environment ({inventory.sources}) is {name}.",
            hint="Choose another environment: bulkhead --environment NAME drill ...",
        )
