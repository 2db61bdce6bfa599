"""The plan of a deploy or rollback, as data: made from facts alone, so that it can be shown and tested."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from bulkhead.cluster.haproxy import Statistics
from bulkhead.config.problem import listed
from bulkhead.config.shape import share

DEPLOY, ROLLBACK = "deploy", "rollback"

Balancers = Mapping[str, Statistics]  # of each load balancer that answers
Mark = tuple[str, str]  # a drained server, and the pool that it is drained in


@dataclass(frozen=True)
class ServerPool:
    """A pool of application servers, as the application describes it."""

    name: str
    port: int
    min_healthy: int
    drain_seconds: int
    # Requests that a probe sends to a server: its readiness check, and a page that users request.
    paths: tuple[str, ...] = ()

    @property
    def backend(self) -> str:
        return f"pool_{self.name}"

    @property
    def ends_with_release(self) -> bool:
        """False for TCP pools: their sessions (SSH) do not depend on a release (docs/adr/0020)."""
        return bool(self.paths)

    @property
    def least_others(self) -> int:
        """How many other servers must serve before one is drained; at least one, whatever min_healthy is."""
        return max(1, self.min_healthy)


@dataclass(frozen=True)
class AppNode:
    """An application or worker node: the releases it has, and what it runs."""

    host: str
    current: str | None
    previous: str | None = None
    sha256: Mapping[str, str] = field(default_factory=dict)  # release -> of the archive it came from
    whole: bool = True  # all services run the current release, no other one, and start it at boot
    has_pools: bool = True
    has_queues: bool = False
    has_beat: bool = False
    workers_drained: bool = False  # an operator has stopped its background work
    free_bytes: int | None = None
    archive_free_bytes: int | None = None  # where archives arrive, if that is another file system
    has_singles: bool = False  # commands that run once in the cluster
    settings: Mapping[str, str] | None = None  # digests of those that run; None if its program is too old
    description: Mapping[str, str] = field(default_factory=dict)  # digests of the converged fields
    changed_settings: tuple[str, ...] = ()  # names of those that this operation changes

    @property
    def later(self) -> tuple[str, ...]:
        """Kinds of services that switch at the end, when every node has the release."""
        if self.workers_drained:
            return ()
        return ("beat",) * self.has_beat + ("singles",) * self.has_singles

    @property
    def last(self) -> str:
        """These services, for messages."""
        return listed(_LATER[kind] for kind in self.later)

    def kept(self, release: str | None) -> Target | None:
        """This release, if the node has it and needs no archive."""
        return Target(release, self.sha256[release]) if release and release in self.sha256 else None


@dataclass(frozen=True)
class Target:
    """The release that all nodes get."""

    id: str
    sha256: str
    bytes: int = 0
    unpacked_bytes: int = 0
    words: str = ""  # its size and date, for the screen
    reverts_settings: bool = False  # the host runs it already, and gets its earlier settings back


@dataclass(frozen=True)
class Batch:
    name: str
    hosts: tuple[str, ...]
    at_once: int
    pools: bool  # application servers, which are drained and watched; not workers


@dataclass(frozen=True)
class DeployPlan:
    operation: str
    target: Target
    nodes: Mapping[str, AppNode]
    batches: tuple[Batch, ...]
    to_stage: tuple[str, ...]  # hosts that need the archive
    migrate: tuple[str, ...]  # command; empty if no migration runs
    beats: tuple[str, ...]  # hosts with services that switch at the end
    held: frozenset[str]  # drained by an operator: switched, and left drained
    marked: frozenset[str]  # drained by an interrupted operation only: put back
    own: frozenset[Mark]  # all marks of that operation, also on hosts in `held`
    swapped: frozenset[str]  # not drained, because too few other servers serve now
    lost: Mapping[str, str] = field(default_factory=dict)  # nodes that do not answer, and why
    before: Mapping[str, str | None] = field(default_factory=dict)  # the release to go back to, by host
    ran: tuple[str, ...] = ()  # migrations since then, which going back does not undo
    after: tuple[str, ...] = ()  # command that runs once, when all nodes have the release

    @property
    def hosts(self) -> tuple[str, ...]:
        return tuple(host for batch in self.batches for host in batch.hosts)

    @property
    def migrate_on(self) -> str:
        return self.hosts[0] if self.hosts else next(iter(self.nodes))

    @property
    def after_on(self) -> str:
        return next(host for host in (*self.hosts, *self.nodes) if host not in self.lost)

    @property
    def steps(self) -> int:
        once = bool(self.to_stage) + bool(self.migrate) + bool(self.after)
        return once + len(self.hosts) + len(self.beats) + 1

    @property
    def nothing_to_do(self) -> bool:
        return not self.hosts and not self.beats

    def way_back(self, node: AppNode) -> Target | None:
        """The release that the node had before, if it still has it. None if nothing changes for the node."""
        release = self.before.get(node.host)
        if release != self.target.id:
            return node.kept(release)
        return replace(self.target, reverts_settings=True) if node.changed_settings else None


def sizes(total: int, spec: str) -> list[int]:
    """The number of nodes in each batch. `1,25%,100%`: one node, then up to a quarter, then all.
    Percentages are rounded up, empty batches are left out, and a last batch has the rest."""
    counts: list[int] = []
    done = 0
    for word in spec.replace(" ", "").split(","):
        until = math.ceil(total * int(word[:-1]) / 100) if word.endswith("%") else int(word)
        until = min(until, total)
        if until > done:
            counts.append(until - done)
            done = until
    return [*counts, total - done] if done < total else counts


def serving(pool: ServerPool, balancers: Balancers) -> set[str]:
    """Servers that get requests from every load balancer that answers."""
    by_balancer = [
        {name for name, server in statistics.backend(pool.backend).items() if server.serving}
        for statistics in balancers.values()
    ]
    return set.intersection(*by_balancer) if by_balancer else set()


def may_drain(host: str, pools: Sequence[ServerPool], balancers: Balancers) -> bool:
    """Whether enough other servers serve in each pool. If not, the host is switched without a drain."""
    return bool(balancers) and enough_without(host, [(pool, serving(pool, balancers)) for pool in pools])


def enough_without(host: str, up: Sequence[tuple[ServerPool, set[str]]]) -> bool:
    return all(len(servers) - (host in servers) >= pool.least_others for pool, servers in up)


def room(pools: Sequence[ServerPool], balancers: Balancers) -> int:
    """How many servers can be drained at once while every pool keeps `min_healthy`."""
    return min((len(serving(pool, balancers)) - pool.least_others for pool in pools), default=0)


def make_plan(
    operation: str,
    target: Target,
    nodes: Mapping[str, AppNode],
    pools: Sequence[ServerPool],
    balancers: Balancers,
    *,
    batches: str = "100%",
    at_once: str = "25%",
    migrate: Sequence[str] = (),
    held: frozenset[Mark] = frozenset(),
    own: frozenset[Mark] = frozenset(),
    lost: Mapping[str, str] | None = None,
    before: Mapping[str, str | None] | None = None,
    ran: Sequence[str] = (),
    after: Sequence[str] = (),
    owes_after: bool = False,
) -> DeployPlan:
    """`held`: marks of operators. `own`: marks of an interrupted operation that this one continues.
    `owes_after`: an earlier deploy of this release did not run `after` to its end."""
    held_hosts = frozenset(host for host, _ in held)
    marked = frozenset(host for host, _ in own) - held_hosts

    def done(node: AppNode) -> bool:
        right = node.whole and node.current == target.id and node.sha256.get(target.id) == target.sha256
        return right and node.host not in marked and not node.changed_settings

    todo = [node for node in nodes.values() if not done(node)]
    # First the servers that an interrupted operation left drained, because their pools lack them. Last those
    # that an operator has drained: they get no requests, so a canary there would prove nothing.
    todo.sort(key=lambda node: (node.host in held_hosts, node.host not in marked))
    servers = [node.host for node in todo if node.has_pools]
    workers = [node.host for node in todo if not node.has_pools]

    def new(hosts: Sequence[str]) -> bool:
        """None of them has a release. They serve no user yet, so they switch at once, without a canary."""
        return all(nodes[host].current is None for host in hosts)

    all_servers = [node for node in nodes.values() if node.has_pools]
    if new(servers):
        server_batches = _server_batches(servers, all_servers, "100%", "100%")
    else:
        most = room(pools, balancers)
        server_batches = [
            _limited(batch, most) for batch in _server_batches(servers, all_servers, batches, at_once)
        ]
    workers_at_once = share(len(workers), "100%" if new(workers) else at_once)
    worker_batches = [Batch("workers", tuple(workers), workers_at_once, False)] if workers else []
    # Workers must know every task that a server may send: they get a new release first, and lose it last.
    order = (
        [*server_batches, *worker_batches] if operation == ROLLBACK else [*worker_batches, *server_batches]
    )
    up = [(pool, serving(pool, balancers)) for pool in pools]
    changes = any(node.current != target.id for node in nodes.values())
    return DeployPlan(
        operation=operation,
        target=target,
        nodes=nodes,
        batches=tuple(order),
        to_stage=tuple(h for h, node in nodes.items() if node.sha256.get(target.id) != target.sha256),
        migrate=tuple(migrate) if changes else (),
        beats=tuple(node.host for node in todo if node.later),
        held=held_hosts & frozenset(nodes),
        marked=marked & frozenset(nodes),
        own=own,
        swapped=frozenset(host for host in servers if not (balancers and enough_without(host, up))),
        lost=dict(lost or {}),
        # `before` comes from the ledger of the interrupted operation, which has changed what nodes run now.
        before={host: node.current for host, node in nodes.items()} | dict(before or {}),
        ran=tuple(ran),
        after=tuple(after) if changes or owes_after else (),
    )


def _server_batches(
    todo: Sequence[str], all_nodes: Sequence[AppNode], spec: str, at_once: str
) -> list[Batch]:
    most = share(len(all_nodes), at_once)
    batches, begin = [], 0
    counts = sizes(len(todo), spec)
    for number, count in enumerate(counts, 1):
        name = "canary" if number == 1 and len(counts) > 1 else f"batch {number}"
        batches.append(Batch(name, tuple(todo[begin : begin + count]), min(most, count), True))
        begin += count
    return batches


def _limited(batch: Batch, most: int) -> Batch:
    return Batch(batch.name, batch.hosts, max(1, min(batch.at_once, most)), batch.pools)


# --- for the screen -----------------------------------------------------------------------------------------


def lines(
    plan: DeployPlan,
    pools: Sequence[ServerPool],
    queues: Mapping[str, int],
    *,
    max_failed: int,
    on_failure: str,
    bake: int,
    migrations: Sequence[str] = (),
) -> list[str]:
    """The plan as it is shown before anything changes."""
    target = plan.target
    to = "to" if plan.operation == ROLLBACK else "of"
    shown = [f"{plan.operation} {to} {target.id}{', ' + target.words if target.words else ''}"]
    by_release: dict[str, list[str]] = {}
    for node in plan.nodes.values():
        by_release.setdefault(node.current or "without a release", []).append(node.host)
    shown += [f"  now {release}: {listed(hosts)}" for release, hosts in by_release.items()]
    if changed := sorted({name for node in plan.nodes.values() for name in node.changed_settings}):
        shown.append(f"  changed settings: {', '.join(changed)}")
    if plan.to_stage:
        shown.append(f"  send and unpack the archive on {listed(plan.to_stage)}")
    if plan.migrate:
        shown.append(f"  migrate once, on {plan.migrate_on}, before any switch: {' '.join(plan.migrate)}")
        shown += migrations
    if plan.ran and plan.operation == ROLLBACK:
        shown += ["  only the code goes back; these migrations have run since then, and stay:"]
        shown += [f"    {line}" for line in plan.ran]
    for batch in plan.batches:
        at_once = f", {batch.at_once} at a time" if batch.at_once > 1 else ""
        shown.append(f"  {batch.name}: {listed(batch.hosts)}{at_once}")
        shown += [f"    {host}: {words}" for host in batch.hosts if (words := _exception(plan, host))]
    if plan.beats:
        shown.append(f"  at the end, {plan.nodes[plan.beats[0]].last} on {listed(plan.beats)}")
    if plan.after:
        shown.append(f"  after that, once, on {plan.after_on}: {' '.join(plan.after)}")
        shown.append("    if it fails, the new release stays")
    if any(batch.pools for batch in plan.batches) and any(plan.nodes[host].current for host in plan.hosts):
        shown += [
            f"  sessions of pool {pool.name} have {pool.drain_seconds} s to end before the switch"
            for pool in pools
            if pool.ends_with_release
        ]
    if any(plan.nodes[host].has_queues for host in plan.hosts):
        shown += [f"  tasks of queue {name} have {seconds} s to end" for name, seconds in queues.items()]
    shown += [f"  LEFT OUT {host}: it does not answer ({why})" for host, why in plan.lost.items()]
    if plan.operation == DEPLOY:
        shown.append(f"  each batch is watched for {bake} s" if bake else "  no batch is watched")
        shown.append(f"  if more than {max_failed} nodes fail: {_ON_FAILURE[on_failure]}")
        returns: dict[str, list[str]] = {}
        for host, node in plan.nodes.items():
            if (release := plan.before[host]) and release != node.current:
                returns.setdefault(release, []).append(host)
        shown += [
            f"  {listed(hosts)} had {release} before the interrupted deploy, and would go back to it"
            for release, hosts in returns.items()
        ]
    return shown


_LATER = {"beat": "the scheduler", "singles": "the single processes"}
_ON_FAILURE = {
    "rollback": "every node goes back to its previous release (migrations stay)",
    "hold": "the deploy stops, and switched nodes keep the new release",
}


def _exception(plan: DeployPlan, host: str) -> str:
    """How the switch of this host differs from the others', or ""."""
    if host in plan.held:
        return "drained by an operator: it is switched and stays drained"
    if host in plan.marked:
        return "left drained by an interrupted operation: it returns to service"
    if host in plan.swapped and plan.nodes[host].has_pools and plan.nodes[host].current:
        return "not drained, because too few other servers serve: the new release starts beside the old one"
    if plan.nodes[host].workers_drained:
        return "its workers are drained and stay stopped"
    return ""
