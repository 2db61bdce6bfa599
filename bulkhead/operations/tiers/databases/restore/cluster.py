"""The database hosts that a restore works on."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from bulkhead.cluster import patroni
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.history import Entry
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import LOCAL_HAPROXY, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import Error, RefusedError
from bulkhead.operations.skeleton.moment import END, moment_of
from bulkhead.operations.tiers.databases.restore import clients
from bulkhead.operations.tiers.databases.restore.backups import Backups
from bulkhead.operations.tiers.databases.restore.members import SERVE_SECONDS, PatroniMembers, members_of
from bulkhead.operations.tiers.databases.restore.plan import DatabaseHost, RestorePlan
from bulkhead.operations.tiers.databases.restore.program import (
    POLL_SECONDS,
    POSTGRES,
    PROGRAM,
    Order,
)
from bulkhead.status.facts import tier_parts
from bulkhead.status.host_facts import HostFacts


class Databases(PatroniMembers, Backups):
    parts = tier_parts("databases")

    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions)
        self.connections = connections
        self.absent: tuple[str, ...] = ()  # unreachable members that the restore goes on without

    def inspect(self) -> Mapping[str, DatabaseHost]:
        nodes = self._nodes()
        if any("host" in node.late for node in nodes.values()):  # it may only be busy
            nodes = self._nodes()
        unreachable = [node for node in nodes.values() if node.unreachable is not None]
        # Once the primary has dropped a member, that one cannot be promoted while the others are stopped.
        has_primary = any(node.patroni and node.patroni.writable for node in nodes.values())
        if unreachable and (not has_primary or any(node.host in members_of(nodes) for node in unreachable)):
            raise RefusedError(
                f"{listed(node.host for node in unreachable)} cannot be reached "
                f"({unreachable[0].unreachable}), and could still become the primary with the old data.",
                hint="If it has just failed, try again in a minute. Otherwise bring it back "
                f"({ssh_command(self._hosts[unreachable[0].host])}), or see docs/disaster-recovery.md.",
            )
        self.leave_out([node.host for node in unreachable])
        reports = self.connections.map_hosts(
            self._hosts.values(), lambda host: self._query(host.name, "look")
        )
        members = {}
        for name, report in reports.items():
            if isinstance(report, Error):
                raise report
            members[name] = member_of(nodes[name], report, members_of(nodes))
        return members

    def leave_out(self, hosts: Sequence[str]) -> None:
        self.absent += tuple(host for host in hosts if self._hosts.pop(host, None))

    def member(self, host: str) -> DatabaseHost:
        nodes = self._nodes()
        return member_of(nodes[host], self._query(host, "look"), members_of(nodes))

    def migrations_since(self, host: str, at: float, past: Sequence[Sequence[Entry]]) -> list[str]:
        return clients.migrations_since(self._inventory, self.connections, host, at, past)

    def restore(self, plan: RestorePlan, note: Callable[[str], None]) -> Mapping[str, Any]:
        target = END if plan.latest else moment_of(plan.at).for_postgres
        order = Order(plan.id, target, plan.backup, plan.timeline, plan.repository, fence=plan.recovers)
        self.begin(plan.host, "cluster", order)
        return self.follow(plan.host, "cluster", plan.id, note)

    def forget(self, host: str) -> None:
        self._act(host, f"{POSTGRES} {PROGRAM.command('forget')}{' --exclusive' if self.absent else ''}", 60)

    def clear_cache(self) -> bool:
        return clients.clear_cache(self._inventory, self.connections, self._actions)

    def log_in(self) -> str:
        return clients.log_in(self._inventory, self.connections)

    def check_from_outside(self) -> str:
        """Connects to the primary as the application does, and returns the address. Empty if there is
        none."""
        address = next(
            (vip.address for vip in self._inventory.virtual_addresses if vip.kind == "internal"), ""
        )
        hosts = list(self._hosts.values())
        if self._inventory.uses_local_haproxy:
            address = LOCAL_HAPROXY
            hosts = [host for host in hosts if host in self._inventory.hosts("load_balancers")]
        if not address or not hosts:
            return ""
        host = hosts[0]
        ready = f"pg_isready --quiet --host {address} --port 5432"
        retry_until(
            lambda: self.connections.run(host, ready, timeout_seconds=20),
            seconds=SERVE_SECONDS, poll_seconds=POLL_SECONDS,
        )  # fmt: skip
        return address


def member_of(
    node: HostFacts, report: Mapping[str, Any], members: Mapping[str, patroni.PatroniMember]
) -> DatabaseHost:
    known = members.get(node.host)
    return DatabaseHost(
        host=node.host,
        is_primary=node.patroni is not None and node.patroni.writable,
        streams=known is not None and known.healthy and not known.is_primary,
        timeline=known.timeline if known else None,
        now=float(report["now"]),
        data_bytes=int(report["data_bytes"]),
        free_bytes=int(report["free_bytes"]),
        reserve_bytes=int(report["reserve_bytes"]),
        problem=str(report["problem"]),
        foreign=bool(report["foreign"]),
        paused=node.patroni is not None and node.patroni.cluster.paused,
        importing=node.patroni is not None and bool(node.patroni.watch.importing),
    )
