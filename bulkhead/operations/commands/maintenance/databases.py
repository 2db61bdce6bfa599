"""`bulkhead db.patch`: upgrades and reboots the database hosts, one at a time, the primary last."""

from collections.abc import Mapping, Sequence

from bulkhead.cluster.connections import Connections
from bulkhead.operations.commands.maintenance.upgrade import upgrade_action
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.rolling import Claims, Plan, interrupted, roll
from bulkhead.operations.skeleton.service import Report, Service
from bulkhead.operations.tiers.catalog import services_of
from bulkhead.operations.tiers.databases.members import Members, require
from bulkhead.operations.tiers.databases.service import DatabaseService, plan

# Security fixes of PostgreSQL and of its libraries apply only after a restart.
RESTART = "systemctl restart etcd.service && systemctl restart patroni.service"
RESTART_SECONDS = 300.0


def operate(
    operation: Operation, connections: Connections, host: str | None = None, *, reboots: bool = True
) -> None:
    inventory = operation.inventory
    require(inventory, host)
    with operation.locked(connections) as actions:
        members = Members(inventory, connections, actions)
        services, left_out = services_of(inventory, connections, actions), interrupted(inventory, connections)
        run(operation, members, host, reboots=reboots, services=services, left_out=left_out)


def run(
    operation: Operation,
    members: Members,
    host: str | None = None,
    *,
    reboots: bool = True,
    services: Sequence[Service] = (),
    left_out: Mapping[str, Claims] | None = None,
) -> None:
    """`services`: all tiers, because a database host may be in others too."""
    hosts, _ = plan(members, host)
    services = services or [DatabaseService(members.inspect(), members)]

    def restart(name: str, report: Report) -> None:
        report("restarting PostgreSQL and etcd")
        members.work(name, RESTART, RESTART_SECONDS)

    effect = "reboot" if reboots else "restart PostgreSQL and etcd"
    title = f"These hosts upgrade their packages and {effect}, one at a time:"
    action = upgrade_action(members, services, None if reboots else restart)
    roll(
        operation,
        Plan(
            title, dict.fromkeys(hosts, ""), action, services, left_out=left_out or {}, details={"host": host}
        ),
    )
