"""Holds requests and new connections to the primary on the load balancers (adr/0033)."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.haproxy import RuntimeApi
from bulkhead.config.inventory import Host, Inventory
from bulkhead.errors import Error
from bulkhead.node.waiting import poll_until

# A hold expires on the load balancers after this time. templates/haproxy/postgres.cfg.j2 allows 20 s.
HOLD_SECONDS = 15
RESPONSE_SECONDS = 5.0
POLL_SECONDS = 0.05
BACK_ENDS = ("postgres_primary", "postgres_primary_pooled")  # the second one takes its health from the first

SHOW_PROGRESS = "show table progress"  # templates/haproxy/shared.cfg.j2

Redirect = Callable[[str, str], None]


@contextmanager
def clients_held(
    inventory: Inventory,
    connections: Connections,
    back_ends: Sequence[str] = BACK_ENDS,
    *,
    drain_seconds: float = 0,
) -> Iterator[Redirect]:
    """Holds requests during the block, which starts when running ones have a response or after
    `drain_seconds`. Connections wait until the yielded function is called with the old and the new primary.
    An unreachable load balancer holds nothing."""
    api = RuntimeApi(connections)

    def send(hosts: Iterable[Host], *commands: str) -> dict[str, str]:
        """Returns the response to the last command, for each host that is reachable."""
        results = connections.map_hosts(
            hosts, lambda host: api.commands(host, *commands), timeout_seconds=RESPONSE_SECONDS
        )
        return {name: result[-1] for name, result in results.items() if not isinstance(result, Error)}

    def is_drained() -> bool:
        tables = send(balancers, hold("requests", HOLD_SECONDS), SHOW_PROGRESS)
        return not any(map(awaiting_response, tables.values()))

    def redirect(old: str, new: str) -> None:
        # The next health check would do the same, up to a second later.
        states = (f"{old} health down", f"{new} health up")
        routes = [f"set server {back_end}/{state}" for back_end in back_ends for state in states]
        closes = [f"shutdown sessions server {back_end}/{old}" for back_end in back_ends]
        send(balancers, *routes, *closes, hold("connections", 0))

    # Connects first, so that clients are not held during the timeout of a dead load balancer.
    reachable = send(inventory.hosts("load_balancers"), "show version")
    balancers = [host for host in inventory.hosts("load_balancers") if host.name in reachable]
    try:
        if drain_seconds:  # before connections are held, because a running request may have to open one
            poll_until(is_drained, seconds=drain_seconds, poll_seconds=POLL_SECONDS)
        send(balancers, hold("requests", HOLD_SECONDS), hold("connections", HOLD_SECONDS))
        yield redirect
    finally:
        send(balancers, hold("connections", 0), hold("requests", 0))


def awaiting_response(table: str) -> int:
    """The requests without response headers. A key is missing until its first request."""
    counts = dict(re.findall(r"key=(\w+) .*conn_cur=(\d+)", table))
    return int(counts.get("forwarded", 0)) - int(counts.get("responding", 0))


def hold(clients: str, seconds: int) -> str:
    """The HAProxy runtime API command that holds `requests` or `connections` for `seconds`."""
    return f"experimental-mode on; set var proc.{clients}_held_until expr date({seconds})"
