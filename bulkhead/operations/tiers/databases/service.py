"""How a database host leaves service and returns. The primary switches over first."""

from collections.abc import Iterable, Sequence

from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.skeleton.machine import PREVIEW, UPGRADE_SECONDS
from bulkhead.operations.skeleton.service import LiveTier, Report, Service, wait_until_passes
from bulkhead.operations.tiers.databases import switchover
from bulkhead.operations.tiers.databases.members import Members, require_healthy

RETURN_SECONDS = 600.0
QUORUM_OF_HOSTS = 3
ETCD_PROGRAM = "systemctl show --property=ExecStart etcd.service"


class DatabaseService(Service):
    def __init__(self, hosts: Iterable[str], members: Members) -> None:
        super().__init__("databases", hosts)
        self._members = members

    def order(self) -> list[str]:
        nodes = self._members.inspect()
        return sorted(self.hosts, key=lambda host: bool((node := nodes[host].patroni) and node.writable))

    def why_manual(self, host: str) -> str:
        if len(self.hosts) == 1 or len(self.hosts) >= QUORUM_OF_HOSTS:
            return ""
        return "without it, the database and the environment's lock stop. Upgrade it manually."

    def check(self, hosts: Sequence[str]) -> list[str]:
        if len(self.hosts) == 1:
            return [f"Downtime: the database is down while {hosts[0]}, its only host, restarts."]
        _, primary = plan(self._members, None)
        notes = ["Queries that are running on a standby fail when it restarts."]
        if primary in hosts:
            notes.append(
                f"{primary} is the primary, and a standby takes over first. Requests wait for a few seconds. "
                "Transactions that need more than another second are rolled back."
            )
        return notes

    def require_spare(self, host: str) -> None:
        if len(self.hosts) > 1:
            plan(self._members, host)

    def leave(self, host: str, report: Report) -> None:
        """Checks again which host is the primary, because a failover may have changed it."""
        if len(self.hosts) == 1 or plan(self._members, host)[1] != host:
            return
        planned = switchover.plan(self._members)
        assert planned is not None
        report(f"switching over to {planned.candidate}")
        switchover.hand_over(planned, self._members)
        switchover.wait_for_return(planned, self._members)

    def wait_healthy(self, host: str) -> None:
        wait_until_passes(
            lambda: require_healthy(self._members.inspect(), self._members), host, RETURN_SECONDS
        )

    def before_upgrade(self, host: str) -> None:
        """apt must not replace a running etcd: only a converge checks that against the others and Patroni."""
        is_packaged = "path=/usr/bin/" in self._members.work(host, ETCD_PROGRAM, 30)
        if is_packaged and "Inst etcd-server " in self._members.work(host, PREVIEW, UPGRADE_SECONDS):
            raise FailedError(
                f"{host} was not upgraded: it does not run the pinned etcd.", hint="Run `bulkhead converge`."
            )


def plan(members: Members, host: str | None) -> tuple[list[str], str]:
    """Returns the hosts to work on, with the primary last, and the primary's name."""
    nodes = members.inspect()
    if len(nodes) < QUORUM_OF_HOSTS:
        raise RefusedError(
            f"There are {len(nodes)} database hosts. With fewer than {QUORUM_OF_HOSTS}, a reboot stops the "
            "database and the environment's lock.",
            hint="To patch it with downtime, run: bulkhead patch"
            if len(nodes) == 1
            else f"Upgrade manually: {members.command(next(iter(nodes)), 'sudo apt-get upgrade')}",
        )
    cluster = require_healthy(nodes, members)
    assert cluster.leader is not None
    primary = cluster.leader.name
    return [host] if host is not None else [*(name for name in nodes if name != primary), primary], primary


def service(tier: LiveTier) -> Service:
    return DatabaseService(tier.hosts, Members(*tier.access))
