"""How an application server leaves its pools and returns. No session is closed before its pool's deadline."""

from collections.abc import Callable, Iterable, Sequence

from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.operations.skeleton.service import STATUS, LiveTier, Report, Service
from bulkhead.operations.tiers.app_servers.drain import Pools, wait_for_sessions, wait_for_state
from bulkhead.operations.tiers.app_servers.pools import ServerPool, serving


class AppServerService(Service):
    def __init__(self, hosts: Iterable[str], cluster: Pools) -> None:
        super().__init__("app_servers", hosts)
        self._cluster = cluster

    def check(self, hosts: Sequence[str]) -> list[str]:
        super().check(hosts)
        if len(self.hosts) == 1:
            return [f"Downtime: the site is down while {hosts[0]}, the only application server, restarts."]
        seconds = max(pool.drain_seconds for pool in self._cluster.pools)
        return [
            f"Sessions on an application server have up to {seconds} s to finish. Longer ones are closed."
        ]

    def require_spare(self, host: str) -> None:
        balancers = self._cluster.balancers()
        if self._cluster.has_balancers and not balancers:
            raise RefusedError(f"No load balancer responds, so {host} cannot be drained.", hint=STATUS)
        for pool in self._pools_of(host):
            others = serving(pool, balancers) - {host}
            if not pool.can_spare(host, others, size=len(self.hosts)):
                out = [name for name in self.hosts if name != host and name not in others]
                raise RefusedError(
                    f"Without {host}, pool {pool.name} has too few servers: it needs {pool.least_others}. "
                    f"Down or drained: {listed(out)}.",
                    hint="Return another server to service first: bulkhead status",
                )

    def leave(self, host: str, report: Report) -> None:
        pools = self._pools_of(host)
        if not pools:
            return
        report.claim(self.group, [pool.name for pool in pools])
        if len(self.hosts) == 1:  # it serves for as long as it can
            return
        report(f"draining from {listed(pool.name for pool in pools)}")
        if missed := self._cluster.mark("drain", host, pools):
            report(f"{listed(missed)} did not respond, and may still send it requests")

        def show(state: str, sessions: int) -> None:
            report(f"sessions {'after the deadline' if state == 'deadline' else 'left'}: {sessions}")

        wait_for_sessions(self._cluster, host, pools, show)

    def rejoin(self, host: str, report: Report) -> None:
        pools = [pool for pool in self._cluster.pools if pool.name in report.claims.get(self.group, ())]
        if not pools:
            return
        report("waiting for its health checks")
        wait_for_state(self._cluster, host, "up", lambda server: server.health in ("up", "unchecked"), pools)
        if missed := self._cluster.mark("ready", host, pools):
            report(
                f"{listed(missed)} did not respond. If it still drains {host}, run: bulkhead undrain {host}"
            )
        wait_for_state(self._cluster, host, "in service", lambda server: server.serving, pools)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Return it to service: bulkhead undrain {host}"

    def _pools_of(self, host: str) -> list[ServerPool]:
        """The pools in which any load balancer sends it requests."""
        balancers = self._cluster.balancers()
        return [
            pool
            for pool in self._cluster.pools
            if any(host in serving(pool, {name: statistics}) for name, statistics in balancers.items())
        ]


def service(tier: LiveTier) -> Service:
    return AppServerService(tier.hosts, Pools(*tier.access))
