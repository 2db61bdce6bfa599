"""How a database host leaves service and returns. The primary switches over first."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.databases.etcd_versions import (
    LOGIN_SINCE,
    PATRONI_LOGS_IN_SINCE,
    shown,
    version_of,
    why_apart,
)
from bulkhead.operations.skeleton.machine import PREVIEW, UPGRADE_SECONDS
from bulkhead.operations.skeleton.service import LiveTier, Report, Service, wait_until_passes
from bulkhead.operations.tiers.databases import switchover
from bulkhead.operations.tiers.databases.members import Members, RealMembers, require_healthy

RETURN_SECONDS = 600.0
QUORUM_OF_HOSTS = 3
# From 3.5.28 on, and perhaps after a Debian security update, etcd requires authentication to list its
# members. Patroni authenticates for that since 4.1.1. An older Patroni works as long as one etcd member still
# allows it.
ASKS_FOR_LOGIN = """\
address=$(sed -n 's/^  listen: \\(.*\\):8008$/\\1/p' /etc/patroni/config.yml)
curl --silent --max-time 10 --cacert /etc/bulkhead/pki/ca.crt --data '{}' \\
    "https://$address:2379/v3/cluster/member/list" | grep --only-matching 'user name is empty'
patronictl version"""
LATER_PATRONI = (
    "Install a later Patroni first: set `postgres_patroni: pypi` in group_vars/databases, then run "
    "`bulkhead converge databases`."
)
ETCD = "etcd --version"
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
        for other in self.hosts:  # an earlier run may have stopped because of one of them
            if other != host:
                _require_compatible(other, self._members)
        _require_matching_etcd(host, self._members)

    def after_restart(self, host: str) -> None:
        _require_compatible(host, self._members)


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


def _require_matching_etcd(host: str, members: Members) -> None:
    """Refuses an etcd version that is incompatible with the current members, as Debian's next one may be."""
    # Inst etcd-server [3.5.16-4] (3.6.6-1 Debian:14/stable [amd64])
    line = re.search(
        r"^Inst etcd-server .*\((.*)$", members.work(host, PREVIEW, UPGRADE_SECONDS), re.MULTILINE
    )
    candidate = version_of(line[1]) if line else None
    if candidate is None or "path=/opt/" in members.work(
        host, ETCD_PROGRAM, 30
    ):  # etcd_program replaces Debian's
        return
    running = [version for name in members.inspect() if (version := version_of(members.work(name, ETCD, 30)))]
    if reason := why_apart(candidate, running):
        raise FailedError(
            f"{host} was not upgraded: {reason}.",
            hint="Set etcd_program to the required version first (docs/databases.md). To upgrade only the "
            "other packages, run `sudo apt-mark hold etcd-server` on every database host.",
        )
    # With more members, _require_compatible() stops the run while the others still serve Patroni.
    if len(running) == 1 and candidate >= LOGIN_SINCE:
        patroni = version_of(members.work(host, "patronictl version", 30))
        if patroni and patroni < PATRONI_LOGS_IN_SINCE:
            raise FailedError(
                f"{host} was not upgraded: Patroni {shown(patroni)} cannot use etcd {shown(candidate)}.",
                hint=LATER_PATRONI,
            )


def _require_compatible(host: str, members: Members) -> None:
    """Stops the upgrade before Patroni loses the last etcd member that it can work with."""
    output = members.work(host, ASKS_FOR_LOGIN, 30)
    version = re.search(r"version (\d+)\.(\d+)\.(\d+)", output)
    if "user name is empty" not in output or version is None:
        return
    if tuple(map(int, version.groups())) >= PATRONI_LOGS_IN_SINCE:
        return
    raise FailedError(
        f"{host} now has an etcd version that Patroni {'.'.join(version.groups())} does not support.",
        hint=f"Do not upgrade another host. {LATER_PATRONI}",
    )


def service(tier: LiveTier) -> Service:
    return DatabaseService(tier.hosts, RealMembers(*tier.access))
