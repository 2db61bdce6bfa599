"""`bulkhead lb.drain` and `lb.undrain`: make a load balancer's health URL fail, and pass again."""

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.skeleton.service import Report
from bulkhead.operations.tiers.load_balancers.failover import deadline
from bulkhead.operations.tiers.load_balancers.own_addresses import OwnAddresses, OwnAddressService


def operate(
    operation: Operation, connections: Connections, host: str, *, drain_deadline: str | None = None
) -> None:
    """`operation.kind` is `lb.drain` or `lb.undrain`."""
    inventory, drains = operation.inventory, operation.kind == "lb.drain"
    seconds = deadline(drain_deadline)
    _require_public(inventory, host, drains=drains)
    with operation.locked(connections) as actions:
        balancers = OwnAddresses(inventory, connections, actions)
        service = OwnAddressService(inventory, balancers, seconds=seconds)
        node = balancers.inspect()[host]
        if node.unreachable:
            raise RefusedError(f"{host} cannot be reached: {node.unreachable}", hint="Run: bulkhead status")
        if node.public_drained == drains:
            state = "already drained" if drains else "not drained"
            operation.has_nothing_to_do(f"{host} is {state}. Nothing to do.", host=host)
            return
        if drains:
            service.require_spare(host)
        operation.say(
            f"The health URL of {host} will {'fail' if drains else 'pass'}. Its application, database and "
            "other tiers are not affected."
        )
        if not operation.confirm("Continue?"):
            return
        with operation.record(host=host) as record:
            if drains:
                service.leave(host, Report(host, operation.say, record))
            else:
                service.rejoin(host, Report(host, operation.say, record, {service.group: ["public"]}))
    operation.say(
        f"Drained {host}. To undo: bulkhead lb.undrain {host}" if drains else f"{host} is in service."
    )


def _require_public(inventory: Inventory, host: str, *, drains: bool) -> None:
    if inventory.virtual_addresses:
        raise RefusedError(
            "This cluster has virtual IPs, so its load balancers have no health URL.",
            hint=f"Move the addresses instead: bulkhead {f'lb.failover {host}' if drains else 'lb.failback'}",
        )
    public = [address.owner for address in inventory.own_addresses]
    if host not in public:
        raise SettingsError(
            f"{host!r} is not a load balancer that accepts public traffic.",
            hint=f"Those that do: {listed(public)}.",
        )
    if drains and len(public) == 1:
        raise RefusedError(
            f"{host} is the only load balancer, so its clients have nowhere to go.",
            hint="Add hosts first (docs/hosts.md).",
        )
