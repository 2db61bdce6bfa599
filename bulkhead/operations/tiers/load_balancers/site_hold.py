"""Holds one application's requests on the load balancers, during a pause for a migration (ADR 55)."""

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import RuntimeApi
from bulkhead.config.inventory import Inventory
from bulkhead.errors import Error

HOLD_SECONDS = 30  # few clients wait longer
# The maintenance page follows. By the end of this time, the servers' failed health checks keep it up.
PAUSE_SECONDS = 60
RESPONSE_SECONDS = 5.0


class SiteHold:
    """Both times expire by themselves. Each method returns the load balancers that did not confirm it."""

    def __init__(self, inventory: Inventory, connections: Connections, suffix: str) -> None:
        self._balancers, self._connections = inventory.hosts("load_balancers"), connections
        self._key = suffix.replace("-", ".")  # as in plugins/filter/haproxy.py

    def start(self) -> dict[str, str]:
        return self._set(held=HOLD_SECONDS, paused=PAUSE_SECONDS)

    def give_up(self) -> dict[str, str]:
        """Waiting requests get the maintenance page."""
        return self._set(held=0)

    def release(self) -> dict[str, str]:
        return self._set(paused=0, held=0)

    def _set(self, **seconds: int) -> dict[str, str]:
        """In this order, so that no request finds the site paused, but not held."""
        commands = [
            f"experimental-mode on; set var proc.{name}_until{self._key} expr date({value})"
            for name, value in seconds.items()
        ]
        api = RuntimeApi(self._connections)
        results = self._connections.map_hosts(
            self._balancers,
            lambda host: "".join(api.commands(host, *commands)).strip(),
            timeout_seconds=RESPONSE_SECONDS,
        )
        return {
            host: result.reason if isinstance(result, Error) else result
            for host, result in results.items()
            if result
        }
