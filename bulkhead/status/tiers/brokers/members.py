"""Brokers: which run, which can stop safely, and what blocks publishers."""

from dataclasses import dataclass

from bulkhead.cluster import rabbitmq
from bulkhead.cluster.programs import Program
from bulkhead.config.problem import listed
from bulkhead.status.audit import UNKNOWN, Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import HostFacts
from bulkhead.status.tiers.brokers import facts as broker_facts

UNIT = "rabbitmq-server.service"
MEMBER = f"sudo {Program('rabbitmq-member')}"
RUNNING = "running"
ALARMS = {
    "memory": (Code.broker_memory_alarm, "sudo rabbitmq-diagnostics memory_breakdown"),
    "disk": (Code.broker_disk_alarm, "df -h /var/lib/rabbitmq"),
}


@dataclass(frozen=True)
class Broker:
    name: str
    state: str
    alarms: tuple[str, ...]
    memory_bytes: int | None
    memory_limit_bytes: int | None
    needed_by: tuple[str, ...] | None  # queues that would lose quorum without it; None: unknown

    @property
    def is_healthy(self) -> bool:
        return self.state == RUNNING and not self.alarms


def seen(audit: Audit) -> rabbitmq.BrokerCluster | None:
    return broker_facts.seen_by_brokers(audit.nodes("brokers"))


def brokers(audit: Audit) -> tuple[Broker, ...]:
    nodes = audit.nodes("brokers")
    cluster = seen(audit)
    rows = tuple(_broker(node, cluster) for node in nodes)
    if nodes:
        members = {node.host for node in audit.members("brokers")}
        _check_quorum(audit, tuple(row for row in rows if row.name in members) or rows, cluster)
        for node, row in zip(nodes, rows, strict=True):
            _check_broker(audit, node, row)
        if cluster is not None:
            _check_replicas(audit, rows, cluster)
    return rows


def _broker(node: HostFacts, cluster: rabbitmq.BrokerCluster | None) -> Broker:
    # A broker's own report comes first; without one, what the others report about it.
    self_report = node.broker.member(node.host) if node.broker else None
    member = self_report or (cluster.member(node.host) if cluster else None)
    is_complete = cluster is not None and cluster.queues is not None and not cluster.partial
    return Broker(
        name=node.host,
        state=_state(node, cluster),
        alarms=member.alarms if member else (),
        memory_bytes=member.memory_bytes if member else None,
        memory_limit_bytes=member.memory_limit_bytes if member else None,
        needed_by=cluster.needing(node.host) if cluster is not None and is_complete else None,
    )


def _state(node: HostFacts, cluster: rabbitmq.BrokerCluster | None) -> str:
    if node.unreachable is not None:
        return "unreachable"
    unit = node.services.get(UNIT, "active")
    if unit != "active":
        return unit
    member = cluster.member(node.host) if cluster else None
    if member is not None and not member.running:
        return "not in the cluster"  # rabbitmq-watch has closed its listeners
    if node.broker is None and node.metrics is None:
        return "does not answer"
    if member is None:
        return "not in the cluster"
    self_report = node.broker.member(node.host) if node.broker else member
    return "drained" if self_report is not None and self_report.drained else RUNNING


def _check_quorum(audit: Audit, rows: tuple[Broker, ...], cluster: rabbitmq.BrokerCluster | None) -> None:
    running = cluster.running if cluster else ()
    if 2 * len(running) > len(rows) or audit.any_busy("brokers"):
        return
    stopped = [row for row in rows if row.state not in (RUNNING, "activating")]
    suspect = (stopped or rows)[0]
    if cluster is None and all("members" in node.late for node in audit.nodes("brokers")):
        return  # timeouts are separate findings
    if cluster is None and _workers_consume(audit):
        message = "no broker responds to this check, but workers still receive jobs"
        audit.report(
            Code.all_brokers_unreachable, audit.environment, message, audit.on(suspect.name, "uptime")
        )
        return
    count = f"{len(running)} of {len(rows)} running" if cluster else "none responds"
    audit.report(
        Code.broker_no_quorum,
        audit.environment,
        f"the brokers have no quorum ({count}): jobs are neither accepted nor run",
        audit.on(suspect.name, f"sudo systemctl status {UNIT}")
        if audit.facts.nodes[suspect.name].unreachable is None
        else audit.bring_back(suspect.name),
    )


def _workers_consume(audit: Audit) -> bool:
    """Whether a worker reports that a broker counts it as a consumer."""
    return any(
        text.startswith("consumes ")
        for node in audit.reached("workers")
        if node.release is not None
        for text in node.release.status_texts.values()
    )


def _check_broker(audit: Audit, node: HostFacts, row: Broker) -> None:
    if audit.busy(node):
        return
    if row.state == "does not answer":
        message = (
            f"{row.name}: RabbitMQ is running but does not respond "
            f"({node.unknown.get('members', UNKNOWN)}). Check again; if this persists:"
        )
        audit.silent(node, "members", message, audit.journal(row.name, UNIT), Code.broker_unresponsive)
    elif row.state == "not in the cluster":
        message = f"{row.name}: the broker is running but partitioned from the others, so it refuses clients"
        hint = audit.on(row.name, "sudo rabbitmqctl cluster_status")
        audit.report(Code.broker_partitioned, row.name, message, hint)
    elif row.state == "drained":
        message = f"{row.name} is drained and serves no clients: an interrupted operation left it drained"
        audit.report(Code.broker_drained, row.name, message, audit.on(row.name, f"{MEMBER} revive"))
    elif node.broker is None and row.state == RUNNING and _all_running(audit):
        audit.report(
            Code.broker_api_unresponsive,
            row.name,
            f"{row.name}: the broker's management API does not respond: "
            f"{node.unknown.get('members', UNKNOWN)}",
            audit.journal(row.name, UNIT),
        )
    if row.state in ("unreachable", "inactive", "failed"):
        return  # the alarms that its peers report for it are stale
    for alarm in row.alarms:
        code, command = ALARMS[alarm]
        message = f"{row.name} is low on {alarm}, so all brokers block publishers: new jobs wait"
        audit.report(code, row.name, message, audit.on(row.name, command))


def _all_running(audit: Audit) -> bool:
    """While a broker is down, the others' management APIs hang on it, so that broker is the finding."""
    return all(
        node.unreachable is None and node.services.get(UNIT, "active") == "active"
        for node in audit.nodes("brokers")
    )


def _check_replicas(audit: Audit, rows: tuple[Broker, ...], cluster: rabbitmq.BrokerCluster) -> None:
    lost = [queue for queue in cluster.queues or () if not queue.has_majority]
    if lost:
        offline = sorted({name for queue in lost for name in queue.members if name not in queue.online})
        audit.report(
            Code.queue_no_quorum,
            [queue.name for queue in lost],
            f"{_queues(lost)} no quorum, so publishing and delivery have stopped; down: {listed(offline)}",
            audit.on(offline[0], f"sudo systemctl status {UNIT}")
            if offline and offline[0] in audit.inventory.everyone
            else audit.on(rows[0].name, "sudo rabbitmqctl cluster_status"),
        )
    names = {row.name for row in rows}  # membership.py reports the replicas on other hosts
    degraded = [queue for queue in cluster.queues or () if queue.has_majority and not queue.whole]
    behind = [queue for queue in degraded if names.intersection(queue.members).difference(queue.online)]
    # A missing broker is the cause, and is reported already.
    if behind and all(row.is_healthy for row in rows):
        offline = sorted({name for queue in behind for name in queue.members if name not in queue.online})
        audit.report(
            Code.queue_replica_down,
            [queue.name for queue in behind],
            f"{_queues(behind)} an offline replica on {listed(offline)}",
            audit.on(
                rows[0].name,
                f"sudo rabbitmq-queues quorum_status --vhost {audit.application} {behind[0].name}",
            ),
        )


def _queues(queues: list[rabbitmq.Queue]) -> str:
    many = len(queues) > 1
    return f"queue{'s' if many else ''} {listed(queue.name for queue in queues)} {'have' if many else 'has'}"
