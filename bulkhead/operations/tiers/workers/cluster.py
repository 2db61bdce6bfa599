"""Reads which worker host serves what, and drains workers through the host's release program.

The program (bulkhead/node/release) stops each service within its own deadline. A task that has not finished
by then is interrupted. A mark on the host keeps a reboot, a converge or a deploy from starting workers that
an operator has drained.
"""

import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field

from bulkhead.cluster import ledger, rabbitmq
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.config.description.background import needs_workers, services_of
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, RefusedError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.releases.program import START_DEADLINE_SECONDS, call
from bulkhead.operations.skeleton.facade import Remote
from bulkhead.status import facts
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.brokers import facts as broker_facts
from bulkhead.status.tiers.workers.consumers import NO_BROKER, RUNNING

# What systemd and the program add to a deadline.
MARGIN_SECONDS = 120
SETTLE_SECONDS = 60.0
POLL_SECONDS = 1.0
SCHEDULER = "the scheduler"
RUN_SECONDS = 3600  # default time limit of a timer


@dataclass(frozen=True)
class Tier:
    """The application's background services, and the time that each has to finish."""

    application: str
    deadlines: Mapping[str, int]  # queue -> seconds for its tasks
    start_seconds: int
    has_scheduler: bool
    processes: Mapping[str, int] = field(default_factory=dict)  # copy of a long-running command -> seconds
    singles: Mapping[str, int] = field(default_factory=dict)  # single process -> seconds
    timers: Mapping[str, int] = field(default_factory=dict)  # timer -> time limit of a run
    command_line: CommandLine = WITHOUT_APP

    @property
    def drain_timeout_seconds(self) -> int:
        kinds = (self.deadlines, self.processes, self.singles, self.timers)
        return max((seconds for limits in kinds for seconds in limits.values()), default=0) + MARGIN_SECONDS

    @property
    def restart_timeout_seconds(self) -> int:
        """Services restart one at a time: each finishes its work before its replacement starts."""
        seconds = [*self.deadlines.values(), *self.processes.values(), *self.singles.values()]
        return sum(seconds) + (len(seconds) + self.has_scheduler) * self.start_seconds + MARGIN_SECONDS

    @property
    def kinds(self) -> list[str]:
        """The kinds that restart, in the release program's terms. Timers pick up new settings at each run."""
        more = {"processes": self.processes, "singles": self.singles}
        return ["queues", "beat", *(kind for kind, services in more.items() if services)]

    @property
    def services(self) -> list[str]:
        """Everything that a host can serve: queues, scheduler, processes and timers."""
        scheduler = [SCHEDULER] if self.has_scheduler else []
        return [*self.deadlines, *scheduler, *self.commands]

    @property
    def commands(self) -> list[str]:
        return [
            *(f"process {name}" for name in (*self.processes, *self.singles)),
            *(f"timer {name}" for name in self.timers),
        ]

    @property
    def names(self) -> str:
        """Its queues and commands, for messages."""
        return listed([*self.deadlines, *self.commands] or [SCHEDULER])

    @classmethod
    def of(cls, inventory: Inventory) -> Tier:
        hosts = inventory.hosts("workers")
        application = inventory.application
        if not hosts or not needs_workers(application):
            raise RefusedError(
                f"The inventory has no worker host, or the application has no background work "
                f"({inventory.sources}).",
                hint="See docs/workers.md for what they need.",
            )
        services = services_of(application)
        timers = application.get("timers") or {}
        return cls(
            application=str(application["name"]),
            deadlines=services["queues"],
            start_seconds=max(
                int(host.literal(f"{role}_start_deadline_seconds", START_DEADLINE_SECONDS))
                for host in hosts
                for role in ("celery", "processes")
            ),
            has_scheduler=bool(services["beat"]),
            processes=services["processes"],
            singles=services["singles"],
            timers={name: timer.get("timeout_seconds", RUN_SECONDS) for name, timer in timers.items()},
            command_line=inventory.command_line,
        )


class WorkerCluster(Remote):
    """The worker hosts and brokers of an inventory, over SSH."""

    parts = ("release", "fence")

    def __init__(self, inventory: Inventory, connections: Connections, actions: Actions) -> None:
        super().__init__(inventory, connections, actions, inventory.hosts("workers"))
        self.tier = Tier.of(inventory)
        self._brokers = [host for host in inventory.hosts("brokers") if host.name not in self._hosts]

    def inspect_hosts(self) -> Mapping[str, HostFacts]:
        """Returns the worker hosts without asking the brokers, which can use up a busy host's timeout."""
        return self._nodes()

    def inspect(self) -> tuple[Mapping[str, HostFacts], rabbitmq.BrokerCluster | None]:
        """Returns the worker hosts, and the broker cluster as its best-informed member sees it."""
        hosts = [*self._hosts.values(), *self._brokers]
        parts = facts.tier_parts("workers", "brokers")
        nodes = facts.probe_hosts(self._inventory, self._connections, hosts, patient=True, only=parts)
        brokers = broker_facts.seen_by_brokers(nodes.values())
        return {name: nodes[name] for name in self._hosts}, brokers

    def drain(self, host: str) -> str:
        return self._run(host, f"drain --by {shlex.quote(ledger.who())}", self.tier.drain_timeout_seconds)

    def undrain(self, host: str) -> str:
        return self._run(host, "undrain", self.tier.start_seconds + MARGIN_SECONDS)

    def restart(self, host: str) -> str:
        command = f"reload --kinds {' '.join(self.tier.kinds)}"
        return self._run(host, command, self.tier.restart_timeout_seconds)

    def _run(self, host: str, command: str, timeout_seconds: int) -> str:
        return call(self._actions, self._hosts[host], command, timeout_seconds)


# --- which host serves what ---------------------------------------------------------------------------------


def serves(node: HostFacts, tier: Tier) -> frozenset[str]:
    """Returns the queues that the host consumes, and its scheduler, processes and timers. A service that runs
    once in the cluster counts on every host that could run it."""
    release = node.release
    if release is None or release.current is None or release.drained is not None:
        return frozenset()
    queues = {
        name
        for name in tier.deadlines
        if release.queues.get(name, {}).get(release.current) == RUNNING
        and not release.status_texts.get(
            f"{tier.application}-queue-{name}@{release.current}.service", ""
        ).startswith(NO_BROKER)
    }
    beat = {SCHEDULER} if release.beat.get("beat", {}).get(release.current) == RUNNING else set()
    processes = {
        f"process {name}"
        for name, running in (*release.processes.items(), *release.singles.items())
        if running.get(release.current) == RUNNING
    }
    timers = {f"timer {name}" for name, timer in release.timers.items() if timer.waits}
    return frozenset(queues | beat | processes | timers)


def last_of(host: str, nodes: Mapping[str, HostFacts], tier: Tier) -> list[str]:
    """Returns the services that no other host runs."""
    others: set[str] = set().union(*(serves(node, tier) for name, node in nodes.items() if name != host))
    return [name for name in tier.services if name not in others]


def is_stopped(node: HostFacts) -> bool:
    release = node.release
    if release is None or any(timer.runs for timer in release.timers.values()):
        return False
    kinds = (release.queues, release.beat, release.processes, release.singles)
    return not any(running for services in kinds for running in services.values())


def is_drained(node: HostFacts) -> bool:
    """Whether the host is marked as drained and all its workers have stopped."""
    return node.release is not None and node.release.drained is not None and is_stopped(node)


# --- checks -------------------------------------------------------------------------------------------------


def require_node(host: str, nodes: Mapping[str, HostFacts], cluster: WorkerCluster) -> HostFacts:
    """Returns the host's facts. Raises an Error if it is not a worker host, is unreachable, or does not list
    its releases."""
    if host not in nodes:
        raise SettingsError(
            f"{host} is not a worker host in this inventory.", hint=f"Worker hosts: {', '.join(nodes)}."
        )
    node = nodes[host]
    if node.unreachable is not None:
        raise RefusedError(
            f"{host} cannot be reached ({node.unreachable.rstrip('.')}).",
            hint=f"Restore it first. To test the connection: {cluster.command(host, 'uptime')}",
        )
    if node.release is None:
        raise RefusedError(
            f"{host} does not report its releases: {node.unknown.get('release', 'no response').rstrip('.')}.",
            hint=f"Converge it: bulkhead converge workers --limit {host}",
        )
    return node


def require_brokers(brokers: rabbitmq.BrokerCluster | None, tier: Tier) -> None:
    if brokers is None and tier.deadlines:
        raise RefusedError(
            "No broker responds, and workers cannot start without one.",
            hint=f"Restore the brokers first. For details, run: {tier.command_line('queues')}",
        )


def require_report(node: HostFacts) -> None:
    """Ends a wait in which the host did not respond. Its workers may be running or stopped."""
    if node.release is None:
        reason = node.unreachable or node.unknown.get("release", "no response")
        raise FailedError(
            f"{node.host} does not report the state of its workers: {reason.rstrip('.')}.",
            hint="For details, run: bulkhead status",
        )


def wait_served(host: str, cluster: WorkerCluster) -> None:
    """Waits until the host runs every service, and the brokers count its workers as consumers."""
    nodes, brokers = poll_until(
        cluster.inspect,
        lambda state: not _not_served(host, *state, cluster.tier),
        seconds=SETTLE_SECONDS,
        poll_seconds=POLL_SECONDS,
    )
    require_report(nodes[host])
    if problems := _not_served(host, nodes, brokers, cluster.tier):
        raise FailedError(
            f"The workers of {host} are not all ready after {SETTLE_SECONDS:g} s: {'; '.join(problems)}.",
            hint="For details, run: bulkhead status",
        )


def wait_counted(cluster: WorkerCluster) -> None:
    """Waits until the brokers' statistics show a consumer for each served queue. They lag by seconds: a new
    queue has no count at first, and may then have a count of 0."""

    def is_counted() -> bool:
        nodes, brokers = cluster.inspect()
        served = {name for node in nodes.values() for name in serves(node, cluster.tier)}
        return not brokers or all(
            (queue := brokers.queue(name)) and queue.consumers
            for name in served.intersection(cluster.tier.deadlines)
        )

    poll_until(is_counted, seconds=SETTLE_SECONDS, poll_seconds=POLL_SECONDS)


def _not_served(
    host: str, nodes: Mapping[str, HostFacts], brokers: rabbitmq.BrokerCluster | None, tier: Tier
) -> list[str]:
    served = serves(nodes[host], tier)
    problems = [f"no worker consumes {name}" for name in tier.deadlines if name not in served]
    if tier.has_scheduler and SCHEDULER not in served:
        problems.append("the scheduler is not running")
    problems += [f"{name} is not running" for name in tier.commands if name not in served]
    for name in tier.deadlines:
        hosts = sum(name in serves(node, tier) for node in nodes.values())
        queue = brokers.queue(name) if brokers else None
        if queue is None or queue.consumers is None:
            continue  # a broker that waits for a peer reports no count, so trust the host's own report
        if queue.consumers < hosts:
            problems.append(f"{hosts} hosts serve {name}, but its consumer count is {queue.consumers}")
    return problems
