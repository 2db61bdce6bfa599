"""Steers a trickle of requests to the server that was switched last, so that its verdict comes sooner.

The load balancers enforce the limits (templates/haproxy/pools.cfg.j2), so they hold if the deploy is killed.
"""

from __future__ import annotations

from bulkhead.operations.commands.deploy.judge.watch import IDLE_REQUESTS_PER_SECOND, TrafficWatch
from bulkhead.operations.tiers.application.cluster import DeployCluster

# Of all pools together. A busier site needs no help, and could overload one server.
MAX_REQUESTS_PER_SECOND = 10


class Steering:
    def __init__(self, cluster: DeployCluster, watch: TrafficWatch, seconds: int) -> None:
        self._cluster, self._watch, self._seconds = cluster, watch, seconds
        self._host = ""

    @property
    def is_active(self) -> bool:
        return bool(self._host)

    def start(self, host: str) -> None:
        is_light = IDLE_REQUESTS_PER_SECOND < sum(self._watch.rates().values()) <= MAX_REQUESTS_PER_SECOND
        # After an error, the verdict needs the other servers' error rate as its baseline.
        if is_light and not any(request.failed for request in self._watch.poll()):
            self._host = host
            self._cluster.prefer(host, self._seconds)
        else:
            self.stop()

    def stop(self) -> None:
        host, self._host = self._host, ""
        if host:
            self._cluster.prefer(host, 0)
