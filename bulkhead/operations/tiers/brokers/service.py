"""How a broker leaves service and returns. No queue loses its majority."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from bulkhead.cluster import rabbitmq
from bulkhead.cluster.programs import Program
from bulkhead.config.problem import listed
from bulkhead.errors import HostError, RefusedError
from bulkhead.node.brokers.rabbitmq_member import START_SECONDS, STOP_SECONDS
from bulkhead.node.errors import REFUSED
from bulkhead.operations.skeleton.facade import Facade
from bulkhead.operations.skeleton.service import LiveTier, Report, Service, wait_until_passes
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.brokers import facts as broker_facts

PROGRAM = Program("rabbitmq-member")
WAIT_SECONDS = 180  # default of the role; the program waits twice, before and after the restart
SETTLE_SECONDS = 60.0
MAJORITY_OF_HOSTS = 3


class BrokerService(Service):
    def __init__(self, hosts: Iterable[str], brokers: Brokers) -> None:
        super().__init__("brokers", hosts)
        self._brokers = brokers
        self._redundant = len(self.hosts) >= MAJORITY_OF_HOSTS

    def check(self, hosts: Sequence[str]) -> list[str]:
        self.require_spare(hosts[0])
        if self._redundant:
            return []
        return [
            f"Downtime: with fewer than three brokers, no job can be sent while {listed(hosts)} restarts."
        ]

    def require_spare(self, host: str) -> None:
        if self._redundant and (reason := trouble(self._brokers.inspect(), self._brokers.command)):
            raise reason

    def leave(self, host: str, report: Report) -> None:
        if self._redundant:
            report("handing its queues and clients to the other brokers")
            self._brokers.drain(host)

    def rejoin(self, host: str, report: Report) -> None:
        if self._redundant:
            report("waiting until its queues have caught up")
            self._brokers.revive(host)

    def wait_healthy(self, host: str) -> None:
        def responds() -> None:
            if self._brokers.inspect()[host].broker is None:
                raise RefusedError("its broker does not respond.", hint=self.abandon(host, print))

        gate = partial(self.require_spare, host) if self._redundant else responds
        wait_until_passes(gate, host, SETTLE_SECONDS)

    def abandon(self, host: str, say: Callable[[str], None]) -> str:
        return f"Return the broker to service: {self._brokers.command(host, f'sudo {PROGRAM} revive')}"


def trouble(nodes: Mapping[str, HostFacts], command: Callable[[str, str], str]) -> RefusedError | None:
    """Why no broker may be restarted now, or None. `command` builds the SSH command line for a hint."""
    if len(nodes) < MAJORITY_OF_HOSTS:
        return RefusedError(
            f"There are {len(nodes)} brokers. With fewer than three, queues lose their quorum during a "
            "restart.",
            hint="Restart it manually; publishers and workers will wait: "
            + command(next(iter(nodes)), "sudo systemctl restart rabbitmq-server"),
        )
    for name, node in nodes.items():
        if node.unreachable is not None:
            return RefusedError(
                f"{name} is unreachable ({node.unreachable.rstrip('.')}). While one broker is down, no "
                "other may restart.",
                hint=f"Bring it back first: {command(name, 'uptime')}",
            )
        if node.broker is None:
            reason = node.unknown.get("members", "no response").rstrip(".")
            return RefusedError(
                f"The broker on {name} does not respond ({reason}). While one broker is down, no other may "
                "restart.",
                hint=f"Bring it back first: {command(name, f'sudo {PROGRAM} revive')}",
            )
    return _cluster_trouble(list(nodes), broker_facts.clusters(nodes.values()), command)


def _cluster_trouble(
    names: list[str], clusters: list[rabbitmq.BrokerCluster], command: Callable[[str, str], str]
) -> RefusedError | None:
    """`clusters`: the cluster as each broker sees it."""
    for cluster in clusters:
        for name in names:
            member = cluster.member(name)
            if member is None or not member.running:
                return RefusedError(
                    f"{cluster.asked} does not see {name} in the cluster.",
                    hint=command(name, "sudo rabbitmqctl cluster_status"),
                )
            if member.drained:
                return RefusedError(
                    f"{name} is drained: an operation was interrupted, or another one is running.",
                    hint=f"Return it to service: {command(name, f'sudo {PROGRAM} revive')}",
                )
            if member.alarms:
                return RefusedError(
                    f"{name} has an alarm for {listed(member.alarms)}, so publishers are blocked. A restart "
                    "would move its load to the others.",
                    hint="See which queues are long: bulkhead queues",
                )
    best = rabbitmq.best(clusters)
    if best is None or best.queues is None:
        return RefusedError(
            "No broker reported its queues in time, so a restart may be unsafe.",
            hint=command(names[0], "sudo rabbitmq-diagnostics check_if_node_is_quorum_critical"),
        )
    for queue in best.queues:
        if not queue.whole:
            offline = sorted(set(queue.members) - set(queue.online))
            return RefusedError(
                f"Queue {queue.name} has an offline replica on {listed(offline)}, and could lose its "
                "majority.",
                hint="Wait until it has caught up: bulkhead status",
            )
    return None


class NotNowError(HostError):
    """The host's program refused to restart the broker, and changed nothing."""


class Brokers(Facade):
    """The brokers of an inventory, over SSH."""

    group = "brokers"

    def drain(self, host: str) -> None:
        self.work(host, PROGRAM.command("drain"), 2 * WAIT_SECONDS)

    def restart(self, host: str) -> None:
        self._member(host, "restart")

    def revive(self, host: str) -> None:
        self._member(host, "revive")

    def _member(self, host: str, action: str) -> None:
        wait = int(self._hosts[host].literal("rabbitmq_wait_seconds", WAIT_SECONDS))
        # The program's two waits, a drain, a start, and the overhead of RabbitMQ's tools.
        limit = 2 * wait + max(wait, START_SECONDS) + 3 * STOP_SECONDS
        result = PROGRAM.run(
            self._actions, self._hosts[host], action, "--wait", wait, seconds=limit, check=False
        )
        if result.code:
            error_type = NotNowError if result.code == REFUSED else HostError
            raise error_type(host, result.stderr.strip() or result.stdout.strip())


def service(tier: LiveTier) -> Service:
    return BrokerService(tier.hosts, Brokers(*tier.access))
