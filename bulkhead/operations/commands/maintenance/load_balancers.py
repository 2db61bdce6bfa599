"""`bulkhead lb.reload`, `lb.restart` and `lb.patch`: work on one load balancer at a time."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from bulkhead.cluster.cloud import public_balancer
from bulkhead.cluster.connections import Connections
from bulkhead.config.tiers import TIERS
from bulkhead.operations.commands.maintenance.upgrade import upgrade_action
from bulkhead.operations.skeleton.machine import UPDATE, UPGRADE, UPGRADE_SECONDS
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.rolling import Action, Claims, Plan, interrupted, roll
from bulkhead.operations.skeleton.service import Report, Service
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.operations.tiers.load_balancers import move
from bulkhead.operations.tiers.load_balancers.balancers import LoadBalancers
from bulkhead.operations.tiers.load_balancers.failover import deadline
from bulkhead.operations.tiers.load_balancers.invariants import DRAINS_REPORTED, HANDED_OVER
from bulkhead.operations.tiers.load_balancers.own_addresses import CHECK_HAPROXY, OwnAddressService
from bulkhead.operations.tiers.load_balancers.service import CHECK, LoadBalancerService, order
lazy from bulkhead.cluster.aws import Aws


@dataclass(frozen=True)
class Maintenance:
    """The work to do on a load balancer once its addresses have moved."""

    description: str  # as the plan shows it
    commands: tuple[str, ...]
    seconds: float
    reboots: bool = False
    fixes: frozenset[str] = frozenset()  # invariants that it restores on that load balancer
    closes_connections: bool = True  # those that remain after the drain


WORKS: Mapping[str, Maintenance] = {
    "reload": Maintenance(
        "reloads its configuration",
        (CHECK, "systemctl reload haproxy keepalived"),
        60,
        closes_connections=False,
    ),
    "restart": Maintenance(
        "restarts", (CHECK, "systemctl restart haproxy keepalived"), 60, fixes=frozenset({DRAINS_REPORTED})
    ),
    "patch": Maintenance(
        "is upgraded and reboots",
        (UPDATE, UPGRADE, CHECK),
        UPGRADE_SECONDS,
        reboots=True,
        # The rules for hand-overs are loaded at boot.
        fixes=frozenset({DRAINS_REPORTED, HANDED_OVER}),
    ),
}


def operate(
    operation: Operation,
    connections: Connections,
    host: str | None = None,
    *,
    drain_deadline: str | None = None,
) -> None:
    inventory, seconds = operation.inventory, deadline(drain_deadline)
    with operation.locked(connections) as actions:
        balancers = LoadBalancers(inventory, connections, actions)
        upgrades = operation.name == "lb.patch"
        services = services_of(inventory, connections, actions) if upgrades else []
        if operation.name == "lb.restart" and inventory.uses_local_haproxy:
            # The application on the host loses its database connections.
            services = [
                service
                for service in services_of(inventory, connections, actions)
                if TIERS[service.group].runs_application
            ]
        run(
            operation,
            balancers,
            host,
            seconds=seconds,
            outside=public_balancer(inventory),
            services=services,
            left_out=interrupted(inventory, connections) if upgrades else {},
        )


def run(
    operation: Operation,
    balancers: LoadBalancers,
    host: str | None = None,
    *,
    seconds: int | None = None,
    outside: Aws | None = None,
    services: Sequence[Service] = (),
    left_out: Mapping[str, Claims] | None = None,
) -> None:
    """`host`: only this load balancer. `seconds`: how long connections may take to finish. `outside`: the
    cloud whose load balancer is in front of these. `services`: the other tiers that an upgraded host has to
    leave."""
    addresses, nodes = operation.inventory.virtual_addresses, balancers.inspect()
    name = operation.name.removeprefix("lb.")
    work = WORKS[name]
    hosts = order(host, addresses, nodes)
    balancer_service: Service
    if addresses:
        move.away(hosts[-1], addresses, nodes)  # refuses a single load balancer
        cloud = outside if work.closes_connections else None
        balancer_service = LoadBalancerService(
            nodes, addresses, balancers, lambda: cloud, seconds=seconds, fixes=work.fixes
        )
        commands = work.commands
    else:
        balancer_service = OwnAddressService(operation.inventory, balancers, seconds=seconds)
        commands = (CHECK_HAPROXY, f"systemctl {name} haproxy")
    services = [
        balancer_service,
        *(service for service in services if service.group != balancer_service.group),
    ]

    def run_commands(balancer: str, report: Report) -> None:
        report(work.description)
        for command in commands:
            balancers.work(balancer, command, work.seconds)

    action = (
        upgrade_action(balancers, services, event=name)
        if work.reboots
        else Action(name, name, run_commands, drains=work.closes_connections or bool(addresses))
    )
    title = f"Each of these load balancers {work.description}, one at a time:"
    notes = dict.fromkeys(hosts, "")
    plan = Plan(title, notes, action, services, left_out=left_out or {}, details={"host": host})
    roll(operation, plan)
