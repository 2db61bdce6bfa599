"""Steers a trickle of requests to a switched server, so that its verdict comes sooner.

The load balancers enforce the limits (templates/haproxy/pools.cfg.j2), so they hold if the deploy is killed.
"""

from collections.abc import Sequence

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.inventory import Host
from bulkhead.operations.tiers.app_servers.drain import MARKS

TIMEOUT_SECONDS = 5
# Of all pools together. A busier site needs no help, and could overload one server.
MAX_REQUESTS_PER_SECOND = 10


class Steering:
    """A load balancer that is down only slows the watch."""

    def __init__(self, balancers: Sequence[Host], connections: Connections, actions: Actions) -> None:
        self._balancers, self._connections, self._actions = balancers, connections, actions
        self._host = ""

    def start(self, host: str, seconds: int) -> None:
        self._host = host if seconds else ""
        self._connections.map_hosts(
            self._balancers,
            lambda lb: MARKS.of(lb.suffix).run(
                self._actions, lb, "prefer", host, seconds, seconds=TIMEOUT_SECONDS
            ),
        )

    def stop(self) -> None:
        if self._host:
            self.start(self._host, 0)
