"""Makes requests and new connections to the primary wait on the load balancers (docs/adr/0033)."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import RuntimeApi
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error

# The load balancers end a hold by themselves after this time. templates/haproxy/postgres.cfg.j2 allows 20 s.
HOLD_SECONDS = 15
ANSWER_SECONDS = 5.0
HOLD = "experimental-mode on; set var proc.held_until expr date({seconds})"
BACK_ENDS = ("postgres_primary", "postgres_primary_pooled")

Redirect = Callable[[str, str], None]


@contextmanager
def clients_held(inventory: Inventory, connections: Connections) -> Iterator[Redirect]:
    """Holds clients during the block. Call the result with the old and the new primary, so that they need not
    wait for the next health check. A load balancer that does not answer holds nothing."""
    api = RuntimeApi(connections)
    routes: list[str] = []

    def send(hosts: list[Host], *commands: str) -> list[Host]:
        answers = connections.each(
            hosts, lambda host: api.commands(host, *commands), timeout_seconds=ANSWER_SECONDS
        )
        return [host for host in hosts if not isinstance(answers[host.name], Error)]

    def redirect(old: str, new: str) -> None:
        for back_end in BACK_ENDS:
            routes.append(f"set server {back_end}/{old} health down")
            routes.append(f"set server {back_end}/{new} health up")

    # Connects first, so that no client waits while a dead load balancer is tried.
    balancers = send(inventory.hosts("load_balancers"), "show version")
    try:
        send(balancers, HOLD.format(seconds=HOLD_SECONDS))
        yield redirect
    finally:
        send(balancers, *routes, HOLD.format(seconds=0))
