"""Plans a deploy or rollback. The plan is data, computed from facts alone, so it can be shown and tested."""

import math
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.shape import share
from bulkhead.node.release.services import POOLS, WORKERS
from bulkhead.node.schema.plan import LIVE, PAUSE, READY, SchemaPlan
from bulkhead.operations.tiers.application.hosts import AppNode, Target

DEPLOY, ROLLBACK = "deploy", "rollback"


@dataclass(frozen=True)
class Batch:
    """Hosts whose pools, or whose workers, switch together."""

    name: str
    hosts: tuple[str, ...]
    pools: bool

    @property
    def part(self) -> str:
        return POOLS if self.pools else WORKERS


# Batches, or pieces of them, that run both releases at the same time.
Wave = tuple[Batch, ...]


@dataclass(frozen=True)
class DeployPlan:
    operation: str
    target: Target
    nodes: Mapping[str, AppNode]
    batches: tuple[Batch, ...]
    waves: tuple[Wave, ...]
    to_stage: tuple[str, ...]  # hosts that need the archive
    migrate: tuple[str, ...]  # command; empty if no migration runs
    drained: frozenset[str]  # by an operator: switched, and left drained
    lost: Mapping[str, str] = field(default_factory=dict)  # unreachable hosts, with the reason
    before: Mapping[str, str | None] = field(default_factory=dict)  # each host's rollback target
    later_migrations: tuple[str, ...] = ()  # since those releases; a rollback does not revert them
    after: tuple[str, ...] = ()  # command that runs once, when all hosts have the release
    skipped: tuple[str, ...] = ()  # with --skip
    command_line: CommandLine = WITHOUT_APP
    keeps_release: bool = False  # only the settings change
    schema: SchemaPlan = field(default_factory=lambda: SchemaPlan(READY))
    has_own_database: bool = False  # outside the cluster, so without restore points

    def with_schema(self, schema: SchemaPlan) -> DeployPlan:
        """After a pause, all hosts switch together, the servers first."""
        if schema.way != PAUSE:
            return replace(self, schema=schema)
        nodes = self.nodes.items()
        tiers = (
            Batch("servers", tuple(host for host, node in nodes if node.has_pools), True),
            Batch("workers", tuple(host for host, node in nodes if node.has_queues), False),
        )
        batches = tuple(batch for batch in tiers if batch.hosts)
        return replace(self, schema=schema, batches=batches, waves=(batches,))

    @property
    def name(self) -> str:
        """Of the command."""
        return "settings.apply" if self.keeps_release else self.operation

    @property
    def pauses(self) -> bool:
        return self.schema.way == PAUSE

    @property
    def changes_schema(self) -> bool:
        """As far as the analysis can tell."""
        return self.schema.way in (LIVE, PAUSE)

    @property
    def running(self) -> list[str]:
        """The releases that may serve before the switch."""
        nodes = self.nodes.values()
        return sorted({release for node in nodes for release in (node.current, node.unfinished) if release})

    @property
    def previous(self) -> str | None:
        """The release that most hosts return to."""
        releases = Counter(filter(None, map(self.fallback, self.nodes)))
        return max(releases, key=releases.__getitem__, default=None)

    @property
    def hosts(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(host for batch in self.batches for host in batch.hosts))

    @property
    def migrate_on(self) -> str:
        """The first host that has the running release, to compare it with the new one."""
        return min((*self.hosts, *self.nodes), key=lambda host: not self.nodes[host].current)

    @property
    def after_on(self) -> str:
        return next(host for host in (*self.hosts, *self.nodes) if host not in self.lost)

    @property
    def steps(self) -> int:
        """Each wave starts, flips its batches, and stops the old release. The result is verified once."""
        once = bool(self.to_stage) + bool(self.migrate or self.changes_schema) + bool(self.after)
        return once + sum(len(wave) + 2 for wave in self.waves) + 1

    @property
    def is_first(self) -> bool:
        return not any(self.before.values())

    @property
    def live(self) -> str | None:
        """The release that served before, if the hosts agree on one."""
        releases = set(filter(None, self.before.values()))
        return releases.pop() if len(releases) == 1 else None

    @property
    def is_reversible(self) -> bool:
        """Whether a failure returns any host to another release, or to other settings."""
        return self.operation == DEPLOY and any(
            self.fallback(host) not in (None, self.target.id) or node.changed_settings
            for host, node in self.nodes.items()
        )

    @property
    def switched_earlier(self) -> list[str]:
        """The hosts where an unfinished deploy's release is current."""
        nodes = self.nodes.items()
        return [
            host for host, node in nodes if node.current and self.fallback(host) not in (None, node.current)
        ]

    def fallback(self, host: str) -> str | None:
        """Returns the release that the host returns to if the deploy fails, or None if it has none."""
        release = self.before.get(host)
        return release if release in self.nodes[host].sha256 else None


def parts_of(wave: Wave) -> dict[str, list[str]]:
    parts: dict[str, list[str]] = {}
    for batch in wave:
        for host in batch.hosts:
            parts.setdefault(host, []).append(batch.part)
    return parts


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


def build_plan(
    operation: str,
    target: Target,
    nodes: Mapping[str, AppNode],
    *,
    batches: str = "100%",
    at_once: str = "100%",
    migrate: Sequence[str] = (),
    drained: Collection[str] = (),
    lost: Mapping[str, str] | None = None,
    before: Mapping[str, str | None] | None = None,
    later_migrations: Sequence[str] = (),
    after: Sequence[str] = (),
    owes_after: bool = False,
    skipped: Sequence[str] = (),
) -> DeployPlan:
    """`at_once`: the share of a tier that may run both releases. `owes_after`: an earlier deploy of this
    release did not finish `after`."""

    def is_done(node: AppNode) -> bool:
        is_current = node.current == target.id and node.sha256.get(target.id) == target.sha256
        return is_current and node.consistent and not node.changed_settings

    todo = [node for node in nodes.values() if not is_done(node)]
    # Last: a drained server gets no requests, and one without a release cannot switch back.
    todo.sort(key=lambda node: (node.host in drained, not node.current))
    if not any(node.current for node in todo):  # they serve no users yet
        batches = at_once = "100%"
    servers = _server_batches([node.host for node in todo if node.has_pools], batches)
    workers = tuple(node.host for node in todo if node.has_queues)
    tiers = [
        ([Batch("workers", workers, False)] if workers else [], sum(n.has_queues for n in nodes.values())),
        (servers, sum(node.has_pools for node in nodes.values())),
    ]
    # Workers must know every task that a server may send: they get a new release first, and lose it last.
    if operation == ROLLBACK:
        tiers.reverse()
    ordered = tuple(batch for tier, _ in tiers for batch in tier)
    waves = [wave for tier, total in tiers for wave in _waves(tier, share(total, at_once))]
    changes = any((node.missed or node.current) != target.id for node in nodes.values())
    return DeployPlan(
        operation=operation,
        target=target,
        nodes=nodes,
        batches=ordered,
        waves=(ordered,) if ordered and at_once == "100%" else tuple(waves),
        to_stage=tuple(host for host, node in nodes.items() if node.sha256.get(target.id) != target.sha256),
        migrate=tuple(migrate) if changes else (),
        drained=frozenset(drained) & frozenset(nodes),
        lost=dict(lost or {}),
        # `before` comes from the ledger of the interrupted operation, which has already switched some hosts.
        before={host: node.missed or node.current for host, node in nodes.items()} | dict(before or {}),
        later_migrations=tuple(later_migrations),
        skipped=tuple(skipped),
        after=tuple(after) if changes or owes_after else (),
    )


def _server_batches(hosts: Sequence[str], spec: str) -> list[Batch]:
    batches, start = [], 0
    counts = sizes(len(hosts), spec)
    for number, count in enumerate(counts, 1):
        name = "servers" if len(counts) == 1 else "canary" if number == 1 else f"batch {number}"
        batches.append(Batch(name, tuple(hosts[start : start + count]), True))
        start += count
    return batches


def _waves(batches: Sequence[Batch], limit: int) -> list[Wave]:
    hosts = [host for batch in batches for host in batch.hosts]
    waves = []
    for start in range(0, len(hosts), limit):
        members = set(hosts[start : start + limit])
        pieces = (replace(batch, hosts=tuple(filter(members.__contains__, batch.hosts))) for batch in batches)
        waves.append(tuple(piece for piece in pieces if piece.hosts))
    return waves
