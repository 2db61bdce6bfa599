"""Who may reach an application's site: maintenance mode, and the login."""

from collections.abc import Iterator
from contextlib import contextmanager

from bulkhead.cluster.connections import Connections, Result, require_all
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.programs import Program
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error, RefusedError
from bulkhead.node.load_balancers.haproxy_marks import CONFIGURATION
from bulkhead.node.load_balancers.probe import DRAIN_MAP
from bulkhead.terminal import signals

MAINTENANCE = Program("haproxy-maintenance")


@contextmanager
def maintenance_mode(inventory: Inventory, connections: Connections, actions: Actions) -> Iterator[None]:
    """Closes the site during the block. A load balancer that is already in that mode stays in it."""
    hosts = _where(
        inventory, connections, f"test ! -s {DRAIN_MAP.with_name(inventory.footprint.maintenance_map)}"
    )

    def switch(state: str) -> dict[str, Result | Error]:
        return connections.map_hosts(
            hosts, lambda host: MAINTENANCE.of(inventory.suffix).run(actions, host, state)
        )

    try:
        require_all(switch("on"), activity="Turning on maintenance mode")
        yield
    finally:
        with signals.undisturbed():
            outcomes = switch("off")
    require_all(outcomes, activity="Turning off maintenance mode")


def require_login(inventory: Inventory, connections: Connections, name: str) -> None:
    """Raises RefusedError if a load balancer serves the site without `site_login`."""
    rule = f"acl logged_in{inventory.suffix} "  # templates/haproxy/access.cfg.j2
    if hosts := _where(inventory, connections, f"! grep --quiet '{rule}' {CONFIGURATION}"):
        raise RefusedError(
            f"{name} would show the copied data to everyone: {hosts[0].name} asks for no login.",
            hint=f"Set `site_login: {{user: team}}` for {name}, and run: "
            f"{inventory.command_line('secrets.set', 'site_password')}\n  Then run: bulkhead converge",
        )


def _where(inventory: Inventory, connections: Connections, condition: str) -> list[Host]:
    """The reachable load balancers on which this command succeeds."""
    hosts = inventory.hosts("load_balancers")
    results = connections.map_hosts(hosts, lambda host: connections.run(host, condition))
    return [host for host in hosts if isinstance(results[host.name], Result)]
