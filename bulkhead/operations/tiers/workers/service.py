"""How a worker host leaves service and returns. No task is lost."""

from collections.abc import Callable, Iterable, Sequence

from bulkhead.config.description.background import needs_workers
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.service import LiveTier, Report, Service
from bulkhead.operations.tiers.workers.cluster import (
    WorkerCluster,
    last_of,
    require_brokers,
    require_node,
    serves,
    wait_served,
)


class WorkerService(Service):
    def __init__(self, hosts: Iterable[str], cluster: WorkerCluster, suffix: str = "") -> None:
        super().__init__("workers", hosts)
        self._cluster = cluster
        self._claim = self.group + suffix

    def check(self, hosts: Sequence[str]) -> list[str]:
        self._require_spare(hosts)
        notes = []
        if seconds := max(self._cluster.tier.deadlines.values(), default=0):
            notes.append(f"Running tasks have up to {seconds} s to finish. Longer ones are interrupted.")
        if len(self.hosts) == 1:
            notes.append(f"Jobs wait while {hosts[0]}, the only worker host, is out of service.")
        return notes

    def require_spare(self, host: str) -> None:
        self._require_spare([host])

    def _require_spare(self, hosts: Sequence[str]) -> None:
        nodes, brokers = self._cluster.inspect()
        tier = self._cluster.tier
        for host in hosts:
            if served := serves(nodes[host], tier):
                require_brokers(brokers, tier)  # otherwise its workers could not start again
                if len(self.hosts) > 1 and (last := served.intersection(last_of(host, nodes, tier))):
                    raise RefusedError(
                        f"{host} is the last worker host that serves {listed(sorted(last))}.",
                        hint="Return another one to service first: bulkhead status",
                    )

    def leave(self, host: str, report: Report) -> None:
        release = require_node(host, self._cluster.inspect_hosts(), self._cluster).release
        if release and release.current is not None and release.drained is None:
            report.claim(self._claim, ["workers"])
            report("waiting for its running tasks")
            self._cluster.drain(host)

    def rejoin(self, host: str, report: Report) -> None:
        if report.claims.get(self._claim):
            report("starting its workers")
            self._cluster.undrain(host)
            wait_served(host, self._cluster)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Return it to service: {self._cluster.tier.command_line('undrain', host)}"


def service(tier: LiveTier) -> Service:
    if not needs_workers(tier.inventory.application):
        return tier.without_drain()
    return WorkerService(tier.hosts, WorkerCluster(*tier.access), tier.inventory.suffix)
