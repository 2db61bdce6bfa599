"""Plans a deploy or rollback. The plan is data, computed from facts alone, so it can be shown and tested."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.problem import listed
from bulkhead.config.shape import share
from bulkhead.operations.tiers.app_servers.pools import (
    Balancers,
    Mark,
    ServerPool,
    enough_without,
    serving,
    spare_servers,
)
from bulkhead.operations.tiers.application.hosts import AppNode, Target
from bulkhead.terminal.text import plural

DEPLOY, ROLLBACK = "deploy", "rollback"


@dataclass(frozen=True)
class Batch:
    name: str
    hosts: tuple[str, ...]
    at_once: int
    pools: bool  # application servers, which are drained and baked; not workers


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
    marked: frozenset[str]  # drained by an interrupted operation only: undrained afterwards
    own: frozenset[Mark]  # all marks of that operation, also on hosts in `held`
    swapped: frozenset[str]  # switched in place, because too few other servers are up
    lost: Mapping[str, str] = field(default_factory=dict)  # unreachable hosts, with the reason
    before: Mapping[str, str | None] = field(default_factory=dict)  # each host's rollback target
    ran: tuple[str, ...] = ()  # migrations since then, which a rollback does not revert
    after: tuple[str, ...] = ()  # command that runs once, when all hosts have the release
    skipped: tuple[str, ...] = ()  # with --skip
    command_line: CommandLine = WITHOUT_APP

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

    def rollback_target(self, node: AppNode) -> Target | None:
        """Returns the host's rollback target, or None if it is gone or the host does not change."""
        release = self.before.get(node.host)
        if release != self.target.id:
            return node.kept(release)
        return replace(self.target, reverts_settings=True) if node.changed_settings else None


def sizes(total: int, spec: str) -> list[int]:
    """Returns the number of hosts in each batch. `1,25%,100%`: one host, then up to a quarter, then all.
    Percentages are rounded up, empty batches are dropped, and a last batch takes the rest."""
    counts: list[int] = []
    done = 0
    for part in spec.replace(" ", "").split(","):
        until = math.ceil(total * int(part[:-1]) / 100) if part.endswith("%") else int(part)
        until = min(until, total)
        if until > done:
            counts.append(until - done)
            done = until
    return [*counts, total - done] if done < total else counts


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
    skipped: Sequence[str] = (),
) -> DeployPlan:
    """`held`: operators' drains. `own`: drains of the interrupted operation that this one continues.
    `owes_after`: an earlier deploy of this release did not finish `after`."""
    held_hosts = frozenset(host for host, _ in held)
    marked = frozenset(host for host, _ in own) - held_hosts

    def is_done(node: AppNode) -> bool:
        is_current = (
            node.consistent and node.current == target.id and node.sha256.get(target.id) == target.sha256
        )
        return is_current and node.host not in marked and not node.changed_settings

    todo = [node for node in nodes.values() if not is_done(node)]
    # Servers that an interrupted operation left drained go first, because their pools need them. Those that
    # an operator drained go last: they get no requests, so they are useless as a canary.
    todo.sort(key=lambda node: (node.host in held_hosts, node.host not in marked))
    servers = [node.host for node in todo if node.has_pools]
    workers = [node.host for node in todo if not node.has_pools]

    def are_empty(hosts: Sequence[str]) -> bool:
        """Whether none has a release. Such hosts serve no users yet, so they need no canary or batches."""
        return all(nodes[host].current is None for host in hosts)

    all_servers = [node for node in nodes.values() if node.has_pools]
    if are_empty(servers):
        server_batches = _server_batches(servers, all_servers, "100%", "100%")
    else:
        spare = spare_servers(pools, balancers)
        server_batches = [
            _limited(batch, spare) for batch in _server_batches(servers, all_servers, batches, at_once)
        ]
    workers_at_once = share(len(workers), "100%" if are_empty(workers) else at_once)
    worker_batches = [Batch("workers", tuple(workers), workers_at_once, False)] if workers else []
    # Workers must know every task that a server may send: they get a new release first, and lose it last.
    order = (
        [*server_batches, *worker_batches] if operation == ROLLBACK else [*worker_batches, *server_batches]
    )
    up = [(pool, serving(pool, balancers)) for pool in pools]
    changes = any((node.missed or node.current) != target.id for node in nodes.values())
    return DeployPlan(
        operation=operation,
        target=target,
        nodes=nodes,
        batches=tuple(order),
        to_stage=tuple(host for host, node in nodes.items() if node.sha256.get(target.id) != target.sha256),
        migrate=tuple(migrate) if changes else (),
        beats=tuple(node.host for node in todo if node.later),
        held=held_hosts & frozenset(nodes),
        marked=marked & frozenset(nodes),
        own=own,
        swapped=frozenset(host for host in servers if not (balancers and enough_without(host, up))),
        lost=dict(lost or {}),
        # `before` comes from the ledger of the interrupted operation, which has already switched some hosts.
        before={host: node.missed or node.current for host, node in nodes.items()} | dict(before or {}),
        ran=tuple(ran),
        skipped=tuple(skipped),
        after=tuple(after) if changes or owes_after else (),
    )


def _server_batches(
    todo: Sequence[str], all_nodes: Sequence[AppNode], spec: str, at_once: str
) -> list[Batch]:
    limit = share(len(all_nodes), at_once)
    batches, start = [], 0
    counts = sizes(len(todo), spec)
    for number, count in enumerate(counts, 1):
        name = "canary" if number == 1 and len(counts) > 1 else f"batch {number}"
        batches.append(Batch(name, tuple(todo[start : start + count]), min(limit, count), True))
        start += count
    return batches


def _limited(batch: Batch, limit: int) -> Batch:
    return Batch(batch.name, batch.hosts, max(1, min(batch.at_once, limit)), batch.pools)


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
    bake_ends_early: bool = False,
) -> list[str]:
    """Returns the plan as it is shown before anything changes."""
    target = plan.target
    heading = "Roll back to" if plan.operation == ROLLBACK else "Deploy"
    shown = [f"{heading} {target.id}" + (f" ({target.description})" if target.description else "")]
    by_release: dict[str, list[str]] = {}
    for node in plan.nodes.values():
        by_release.setdefault(
            node.current or ("a stale release" if node.missed else "no release"), []
        ).append(node.host)
    shown += [f"  current: {release} on {listed(hosts)}" for release, hosts in by_release.items()]
    if changed := sorted({name for node in plan.nodes.values() for name in node.changed_settings}):
        shown.append(f"  changed settings: {', '.join(changed)}")
    if plan.to_stage:
        shown.append(f"  upload to {listed(plan.to_stage)}")
    if plan.migrate:
        shown.append(f"  migrate on {plan.migrate_on}, before any host switches: {' '.join(plan.migrate)}")
        shown += migrations
    if plan.ran and plan.operation == ROLLBACK:
        shown += ["  only the code is rolled back; these later migrations stay applied:"]
        shown += [f"    {line}" for line in plan.ran]
    for batch in plan.batches:
        at_once = f", {batch.at_once} at a time" if batch.at_once > 1 else ""
        shown.append(f"  {batch.name}: {listed(batch.hosts)}{at_once}")
        shown += [f"    {host}: {note}" for host in batch.hosts if (note := _exception(plan, host))]
    if plan.beats:
        shown.append(f"  last: {plan.nodes[plan.beats[0]].last} on {listed(plan.beats)}")
    if plan.after:
        shown.append(f"  then run on {plan.after_on}: {' '.join(plan.after)}")
        shown.append("    a failure of this command rolls nothing back")
    if any(batch.pools for batch in plan.batches) and any(plan.nodes[host].current for host in plan.hosts):
        shown += [
            f"  pool {pool.name}: sessions have up to {pool.drain_seconds} s to finish"
            for pool in pools
            if pool.ends_with_release
        ]
    if any(plan.nodes[host].has_queues for host in plan.hosts):
        shown += [
            f"  queue {name}: tasks have up to {seconds} s to finish" for name, seconds in queues.items()
        ]
    shown += [f"  SKIPPED {host}: unreachable ({reason})" for host, reason in plan.lost.items()]
    shown += [f"  SKIPPED {host}: it catches up when it reaches the others" for host in plan.skipped]
    if plan.operation == DEPLOY:
        seconds = f"up to {bake}" if bake_ends_early else bake
        shown.append(f"  bake: watch each batch for {seconds} s" if bake else "  bake: none")
        shown.append(f"  If {_too_many_fail(max_failed)}, {_ON_FAILURE[on_failure]}")
        rollback_targets: dict[str, list[str]] = {}
        for host, node in plan.nodes.items():
            if (release := plan.before[host]) and release not in (node.current, node.missed):
                rollback_targets.setdefault(release, []).append(host)
        shown += [
            f"  {listed(hosts)} would roll back to {release}, the release before the interrupted deploy."
            for release, hosts in rollback_targets.items()
        ]
    return shown


_ON_FAILURE = {
    "rollback": "all hosts roll back. Migrations are not reverted.",
    "hold": "the deploy stops. Switched hosts keep the new release.",
}


def _too_many_fail(max_failed: int) -> str:
    if not max_failed:
        return "any host fails"
    return f"more than {plural(max_failed, 'host')} {'fails' if max_failed == 1 else 'fail'}"


def _exception(plan: DeployPlan, host: str) -> str:
    """Returns how this host's switch differs from the others', or ""."""
    if host in plan.held:
        return "drained by an operator; switches, but stays drained"
    if plan.nodes[host].missed:
        return "out of service since it missed a deploy; returns with this release"
    if host in plan.marked:
        return "left drained by an interrupted operation; returns to service"
    if host in plan.swapped and plan.nodes[host].has_pools and plan.nodes[host].current:
        return "too few other servers are up to drain it; the new release starts beside the old one"
    if plan.nodes[host].workers_drained:
        return "its workers are drained and stay stopped"
    return ""
