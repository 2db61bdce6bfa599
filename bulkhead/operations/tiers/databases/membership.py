"""Membership in etcd and Patroni. The roles add members; this removes them."""

import json
import re
from collections.abc import Collection, Mapping

from bulkhead.cluster import patroni
from bulkhead.cluster.etcd import Etcd
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.backup_hosts import choose
from bulkhead.config.inventory import Host
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, RefusedError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.membership import Membership, Peers
from bulkhead.operations.skeleton.service import STATUS
from bulkhead.operations.skeleton.survey import etcd_members
from bulkhead.operations.tiers.databases import stored
from bulkhead.status import facts

WAIT_SECONDS = 120.0  # several of Patroni's leases
POLL_SECONDS = 2.0
COMMAND_SECONDS = 60.0
SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary"
# Patroni recreates a dropped slot until member_slots_ttl has passed, so this shortens that time. The trap
# restores it even if the operator's connection is lost.
EXPIRE_SLOT = """\
set -e
before=$(patronictl show-config | sed -n 's/^member_slots_ttl: //p')
trap 'patronictl edit-config --force --quiet --set member_slots_ttl="${{before:-null}}"' EXIT
trap exit HUP INT TERM PIPE
patronictl edit-config --force --quiet --set member_slots_ttl=1
for _ in $(seq 40); do
    slots=$({psql} postgres --command {query})
    echo "$slots" | grep --quiet --line-regexp {slot} || exit 0
    sleep 1
done
echo "Patroni did not drop the replication slot {slot}" >&2; exit 1"""


def slot_of(name: str) -> str:
    """The name that Patroni gives to a member's replication slot."""
    lower = name.lower().replace("-", "_").replace(".", "_")
    return re.sub("[^a-z0-9_]", lambda match: f"u{ord(match[0]):04d}", lower)[:63]


class DatabaseMembership(Membership):
    group = "databases"
    system = "etcd"
    # The watchdog stops first, because it would react to Patroni stopping.
    more_units = (
        *("postgres-backup*", "bulkhead-marker.*", "bulkhead-restore-weekly.*"),
        *("postgres-watch.service", "etcd-leader.service", "pgbouncer.service"),
    )
    forget_command = stored.DELETE_ETCD  # keeps PostgreSQL's data
    keys = ("postgres_backup_key",)

    def members(self) -> Mapping[str, bool]:
        survey = self.survey
        names = {host.node_address: host.name for host in survey.inventory.hosts(self.group)}
        healthy = {node.host for node in survey.nodes_of(self.group) if node.etcd and node.etcd.healthy}
        return {
            member.name or names.get(member.address, member.address): names.get(member.address) in healthy
            for member in survey.etcd_members
        }

    def check_quorum(self, leaving: Collection[str], joining: Collection[str]) -> None:
        if not self.survey.established(self.group):
            raise RefusedError(
                "No database host has data.",
                hint="For a new cluster: bulkhead converge\n  To restore the backups: bulkhead recover",
            )
        super().check_quorum(leaving, joining)
        if not any(node.patroni and node.patroni.writable for node in self.survey.nodes_of(self.group)):
            raise RefusedError(
                "PostgreSQL has no primary. A failover takes up to a minute.",
                hint=f"{STATUS}\n  If most database hosts are permanently lost: bulkhead db.promote HOST",
            )

    def check_staying(self, leaving: Collection[str], tiers: Collection[str]) -> None:
        """Without the group `backups`, only builders and database hosts keep their repositories."""
        survey = self.survey
        current = {
            repository.name
            for node in survey.nodes_of(self.group)
            if node.backups and node.backups.is_primary
            for repository in node.backups.repositories
            if repository.backups and repository.name in survey.machines
        }
        future = choose(
            lambda group: [n for n in survey.names(group) if group not in tiers or n not in leaving],
            sorted(current),
        )
        if current and current.isdisjoint(future):
            raise RefusedError(
                f"The backups would move from {listed(sorted(current))} to {listed(future)}, which has none.",
                hint=f"Put {listed(sorted(current))} in the group backups, then run this command again.",
            )

    def downtime(self) -> str:
        """Fewer members need fewer replication slots, and the primary has to apply a lower number first."""
        retired = [
            name
            for name, entry in self.survey.retired.items()
            if self.group in entry.get("groups", ()) and name in self.survey.addresses
        ]
        if len({*self.members(), *retired}) <= len(self.hosts):
            return ""
        return "with fewer members the primary restarts, and writes fail for a few seconds"

    def has_lost_data(self, name: str) -> bool:
        # A member that was announced and never started has no votes to forget.
        started = any(member.name == name for member in self.survey.etcd_members)
        return started and super().has_lost_data(name)

    def remove(self, peers: Peers, name: str) -> None:
        # Patroni first: as long as etcd lists the member, a second run resumes here.
        primary, cluster = _wait_until_absent(peers, name)
        slots = peers.connections.run(primary, f"{patroni.PSQL} postgres", input=SLOTS).stdout.split()
        # A standby that is merely down would lose its slot too. In that case, the slot is left to expire.
        staying = {host.name for host in peers.inventory.hosts(self.group)}
        if slot_of(name) in slots and staying <= {member.name for member in cluster.members}:
            command = EXPIRE_SLOT.format(psql=patroni.PSQL, query=json.dumps(SLOTS), slot=slot_of(name))
            peers.actions.run(primary, command, timeout_seconds=WAIT_SECONDS)
        # etcd refuses until its members have been connected for five seconds.
        retry_until(lambda: self._leave_etcd(peers, name), seconds=COMMAND_SECONDS, poll_seconds=POLL_SECONDS)

    def _leave_etcd(self, peers: Peers, name: str) -> None:
        etcd = Etcd(peers.inventory, peers.connections, user="root")
        address = self.survey.addresses.get(name, name)
        for member in etcd_members(etcd):
            if member.name == name or (not member.name and member.address == address):
                if peers.actions.lock:
                    peers.actions.lock.require()
                etcd.calls(("cluster/member/remove", {"ID": str(member.id)}))


def _wait_until_absent(peers: Peers, name: str) -> tuple[Host, patroni.PostgresCluster]:
    """The primary and its view, once the member's key has expired."""
    hosts = peers.inventory.hosts("databases")

    def poll() -> tuple[Host, patroni.PostgresCluster] | None:
        for node in facts.probe_hosts(peers.inventory, peers.connections, hosts, patient=True).values():
            primary = node.patroni if node.patroni and node.patroni.writable else None
            if primary and all(member.name != name for member in primary.cluster.members):
                return peers.inventory.host(node.host), primary.cluster
        return None

    result = poll_until(poll, seconds=WAIT_SECONDS, poll_seconds=POLL_SECONDS)
    if result is None:
        raise FailedError(
            f"After {WAIT_SECONDS:g} s, Patroni still lists {name}, or none of "
            f"{listed(host.name for host in hosts)} is the primary.",
            hint=f"If {name} is still running, shut it down. {STATUS}",
        )
    return result
