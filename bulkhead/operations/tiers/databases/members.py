"""Queries the members of the PostgreSQL cluster, and runs commands on them."""

import shlex
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager

from bulkhead.cluster import patroni
from bulkhead.cluster.programs import Probe
from bulkhead.config.inventory import Host, Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.databases.follow import FOLLOW
from bulkhead.operations.skeleton.facade import Facade
from bulkhead.operations.tiers.load_balancers.hold import Redirect, clients_held
from bulkhead.status.host_facts import HostFacts

STATUS = "See the problem: bulkhead status"
FOLLOW_SECONDS = 2.0
RESUME = "sudo patronictl resume --wait"
RESTART_PATRONI = "systemctl daemon-reload && systemctl restart patroni.service"
# Patroni starts PostgreSQL as a standby, and promotes it once it has the lease.
RESTART_ONLY_MEMBER = f"""\
{RESTART_PATRONI} || exit
until [ "$({patroni.PSQL} postgres --command 'SELECT pg_is_in_recovery()' 2>/dev/null)" = f ]; do
    sleep 0.1
done"""
# For running requests before a switchover. New ones wait meanwhile, so one long poll must not cost more.
DRAIN_SECONDS = 5.0


class Members(Facade):
    """The members of an inventory, over SSH."""

    group = "databases"

    def clients_held(self) -> AbstractContextManager[Redirect]:
        return clients_held(self._inventory, self._connections, drain_seconds=DRAIN_SECONDS)

    def switch(self, leader: str, candidate: str, seconds: float) -> str:
        """Switches over. Returns why the candidate did not become the primary, or "" if it did."""
        probe = Probe("switchover", "cd / && sudo -u postgres")
        result = probe.run(self._actions, self._hosts[leader], candidate, f"{seconds:g}", seconds=2 * seconds)
        return result.stdout.strip()

    @contextmanager
    def prepare_follow(self, old: str, new: str, seconds: float) -> Iterator[Callable[[], None]]:
        """Yields a function that repoints the other standbys to the new primary within `seconds`. Its
        commands start in advance, so that clients do not wait for SSH and sudo. Patroni is the fallback."""
        addresses = [self._hosts[name].node_address for name in (old, new)]
        script = f"read -r _ || exit 0\n{FOLLOW}"
        command = shlex.join(["runuser", "-u", "postgres", "--", "bash", "-c", script, "follow", *addresses])
        trigger: Future[str] = Future()

        def repoint(host: Host) -> None:
            self._actions.run(host, command, input=trigger, timeout_seconds=seconds)

        standbys = [host for name, host in self._hosts.items() if name not in (old, new)]
        thread = threading.Thread(target=self._connections.map_hosts, args=(standbys, repoint), daemon=True)
        thread.start()
        try:
            yield lambda: trigger.set_result("\n")
        finally:
            if not trigger.done():
                trigger.set_result("")
            thread.join(FOLLOW_SECONDS)


class OnlyMember(Members):
    """A single database host whose Patroni must restart, and PostgreSQL with it."""

    def switch(self, leader: str, candidate: str, seconds: float) -> str:
        command = shlex.join(["timeout", f"{seconds:g}", "sh", "-c", RESTART_ONLY_MEMBER])
        self.work(leader, command, 2 * seconds)
        return ""


def require(inventory: Inventory, host: str | None) -> None:
    """Refuses an inventory without databases, and a host that is not a database host."""
    names = [database.name for database in inventory.hosts("databases")]
    if not names:
        raise RefusedError(
            f"The inventory has no databases ({inventory.sources}).",
            hint="To add them, see docs/tuning.md#databases.",
        )
    if host is not None and host not in names:
        raise SettingsError(f"{host!r} is not a database host.", hint=f"Database hosts: {listed(names)}.")


def cluster_of(nodes: Mapping[str, HostFacts], members: Members) -> patroni.PostgresCluster:
    """The cluster as its primary sees it. Raises RefusedError unless there is exactly one primary, and while
    Patroni is paused."""
    primaries = [node for node in nodes.values() if node.patroni and node.patroni.writable]
    if len(primaries) != 1 or primaries[0].patroni is None:
        count = "no primary" if not primaries else f"{len(primaries)} primaries"
        raise RefusedError(f"PostgreSQL has {count}.", hint=STATUS)
    cluster = primaries[0].patroni.cluster
    if cluster.paused:
        raise paused_error(members.command(primaries[0].host, RESUME))
    if cluster.leader is None or cluster.leader.name != primaries[0].host:
        raise RefusedError("The members do not agree on the primary yet.", hint=STATUS)
    return cluster


def paused_error(command: str) -> RefusedError:
    return RefusedError("Patroni is paused, so it does not manage PostgreSQL.", hint=f"Resume it: {command}")


def why_ineligible(name: str, nodes: Mapping[str, HostFacts], cluster: patroni.PostgresCluster) -> str:
    """Why this standby may lack commits or cannot be promoted; empty if it is eligible."""
    node = nodes.get(name)
    if node is None or node.unreachable is not None:
        return f"{name} is unreachable"
    if node.patroni is None:
        return f"Patroni does not respond on {name}"
    return cluster.why_ineligible(name)


def require_healthy(nodes: Mapping[str, HostFacts], members: Members) -> patroni.PostgresCluster:
    """Returns the cluster if every standby can be promoted and every etcd member is healthy. Otherwise raises
    RefusedError, because losing one more host would stop writes or lose commits."""
    cluster = cluster_of(nodes, members)
    primary = cluster.leader
    assert primary is not None
    reasons = [why_ineligible(name, nodes, cluster) for name in nodes if name != primary.name]
    reasons += [f"etcd is not healthy on {name}" for name in nodes if not _has_etcd(nodes[name])]
    require_no_problems(reasons)
    return cluster


def require_no_problems(reasons: Iterable[str]) -> None:
    """`reasons` has an empty string for each check that has passed."""
    if problems := "; ".join(filter(None, reasons)):
        raise RefusedError(f"The database cluster cannot spare a member: {problems}.", hint=STATUS)


def _has_etcd(node: HostFacts) -> bool:
    return node.etcd is not None and node.etcd.healthy
