"""Parses the responses of RabbitMQ's management API on the cluster and its queues. No I/O."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

PREFIX = "rabbit@"  # role rabbitmq names brokers rabbit@HOST
# The queue for messages that no worker could process (inventories/shared/group_vars/brokers).
DEAD_LETTERS = "dead_letters"
# Queues in which tasks wait until they are due: Celery's own, and those of node/application/countdown.py.
DELAY_PREFIX = "celery_delayed_"
MAX_REPLICAS = 5  # as in roles/rabbitmq/templates/rabbitmq.conf.j2
# Age and interval of the samples to request for each queue. RabbitMQ keeps 10 minutes in steps of 5 s and an
# hour in steps of 60 s (sample_retention_policies).
HISTORIES = ((600, 10), (3600, 60))


@dataclass(frozen=True)
class BrokerMember:
    """A broker, as seen by the broker that was asked."""

    name: str  # its host
    running: bool
    drained: bool = False
    memory_alarm: bool = False
    disk_alarm: bool = False
    memory_bytes: int | None = None
    memory_limit_bytes: int | None = None

    @property
    def alarms(self) -> tuple[str, ...]:
        alarms = {"memory": self.memory_alarm, "disk": self.disk_alarm}
        return tuple(name for name, is_raised in alarms.items() if is_raised)


@dataclass(frozen=True)
class Queue:
    """A queue. None: the broker does not report it."""

    name: str
    kind: str  # quorum, classic
    ready: int
    unacked: int
    consumers: int | None = None
    members: tuple[str, ...] = ()  # hosts with a replica
    online: tuple[str, ...] = ()  # hosts whose replica is online
    leader: str = ""
    in_per_second: float | None = None
    out_per_second: float | None = None  # acknowledged messages
    backlog_seconds: int | None = None  # the queue has not been empty for at least this long
    held_seconds: int | None = None  # workers have held messages continuously for this long
    silent_seconds: int | None = None  # no message was acknowledged for at least this long
    head_at: int | None = None  # creation time of the first message, if known
    counted: bool = True  # False: the depths are unknown, because there are too many queues to request all

    @property
    def messages(self) -> int:
        return self.ready + self.unacked

    @property
    def majority(self) -> int:
        return len(self.members) // 2 + 1

    @property
    def has_majority(self) -> bool:
        return self.kind != "quorum" or not self.members or len(self.online) >= self.majority

    @property
    def whole(self) -> bool:
        return self.kind != "quorum" or set(self.online) == set(self.members)

    def needs(self, member: str) -> bool:
        """Whether it has a quorum now, but would lose it without this broker."""
        return (
            self.kind == "quorum"
            and member in self.online
            and self.has_majority
            and len(self.online) - 1 < self.majority
        )

    def at_least_old_seconds(self) -> int | None:
        """Minimum age of the first message: it waits, and no message has left the queue since."""
        if not self.ready or self.backlog_seconds is None or self.silent_seconds is None:
            return None
        return min(self.backlog_seconds, self.silent_seconds) or None


@dataclass(frozen=True)
class BrokerCluster:
    """One broker's view of the cluster. `queues` is None if it did not report them in time."""

    asked: str
    members: tuple[BrokerMember, ...]
    queues: tuple[Queue, ...] | None
    partial: bool = False  # combined from each broker's own metrics

    @property
    def running(self) -> tuple[str, ...]:
        return tuple(member.name for member in self.members if member.running)

    def member(self, name: str) -> BrokerMember | None:
        return next((member for member in self.members if member.name == name), None)

    def queue(self, name: str) -> Queue | None:
        return next((queue for queue in self.queues or () if queue.name == name), None)

    def needing(self, member: str) -> tuple[str, ...]:
        """The queues that would lose their quorum without this broker."""
        return tuple(queue.name for queue in self.queues or () if queue.needs(member))


def history(limits: Iterable[int]) -> tuple[int, int]:
    """The samples needed to see that a task exceeded its time limit: (seconds, step)."""
    needed = max(limits, default=0) + 2 * HISTORIES[0][1]
    return next((window for window in HISTORIES if window[0] >= needed), HISTORIES[-1])


def best(clusters: Iterable[BrokerCluster]) -> BrokerCluster | None:
    """The best informed view: it sees the most brokers, then it reports queues."""
    return max(clusters, key=lambda cluster: (len(cluster.running), cluster.queues is not None), default=None)


def corrected(cluster: BrokerCluster, critical: Mapping[str, Collection[str]]) -> BrokerCluster:
    """Marks all replicas of a queue as online if the replicas report so themselves. `critical` has, for each
    broker that asked them, the queues that would lose their quorum without it.

    After a partition, the management API of a queue's former leader reports outdated replicas as long as the
    queue is idle."""
    if cluster.queues is None:
        return cluster
    queues = (
        replace(queue, online=queue.members) if _is_outdated(queue, critical) else queue
        for queue in cluster.queues
    )
    return replace(cluster, queues=tuple(queues))


def _is_outdated(queue: Queue, critical: Mapping[str, Collection[str]]) -> bool:
    """Whether the reported replicas are outdated. No broker lists a queue as critical that has more replicas
    online than its majority; with five replicas these can be four, so such a report stays."""
    return (
        queue.kind == "quorum"
        and bool(queue.members)
        and len(queue.online) <= queue.majority
        and all(name in critical and queue.name not in critical[name] for name in queue.members)
    )


def parse(
    asked: str, nodes: Iterable[Mapping[str, Any]], queues: Iterable[Mapping[str, Any]] | None
) -> BrokerCluster:
    return BrokerCluster(
        asked=asked,
        members=tuple(sorted((_member(entry) for entry in nodes), key=lambda member: member.name)),
        queues=tuple(_queue(entry) for entry in queues) if queues is not None else None,
    )


@dataclass(frozen=True)
class Metrics:
    """A broker's own metrics: its alarms, and the queues that it leads."""

    alarms: tuple[str, ...]
    queues: tuple[Queue, ...]


def parse_metrics(raw: Mapping[str, Any]) -> Metrics:
    alarm_names = {"memory": "memory", "free_disk": "disk"}
    return Metrics(
        alarms=tuple(alarm_names[alarm] for alarm in raw["alarms"]),
        queues=tuple(
            Queue(
                name,
                "unknown",
                ready=depths.get("messages_ready", 0),
                unacked=depths.get("messages_unacked", 0),
                consumers=depths.get("consumers"),
            )
            for name, depths in raw["queues"].items()
        ),
    )


def from_metrics(reports: Mapping[str, Metrics]) -> BrokerCluster | None:
    """The cluster of the brokers that respond. Other brokers are unknown."""
    if not reports:
        return None
    members = tuple(
        BrokerMember(name, True, memory_alarm="memory" in metrics.alarms, disk_alarm="disk" in metrics.alarms)
        for name, metrics in reports.items()
    )
    queues: dict[str, Queue] = {}
    for queue in (queue for metrics in reports.values() for queue in metrics.queues):
        # A former leader of a queue may still report old numbers.
        known = queues.get(queue.name)
        if known is None or queue.messages > known.messages:
            queues[queue.name] = queue
    return BrokerCluster(next(iter(reports)), members, tuple(queues.values()), partial=True)


def with_depths(cluster: BrokerCluster, metrics: BrokerCluster | None) -> BrokerCluster:
    """Adds the depths that the management API was not asked for, from the metrics of the queues' leaders."""
    if cluster.queues is None or metrics is None:
        return cluster
    depths = {queue.name: queue for queue in metrics.queues or ()}

    def counted(queue: Queue) -> Queue:
        depth = depths.get(queue.name)
        if queue.counted or depth is None:
            return queue
        return replace(
            queue, ready=depth.ready, unacked=depth.unacked, consumers=depth.consumers, counted=True
        )

    return replace(cluster, queues=tuple(map(counted, cluster.queues)))


def host(name: str) -> str:
    return name.removeprefix(PREFIX)


def _member(raw: Mapping[str, Any]) -> BrokerMember:
    return BrokerMember(
        name=host(raw["name"]),
        running=bool(raw["running"]),
        drained=bool(raw.get("being_drained")),
        memory_alarm=bool(raw.get("mem_alarm")),
        disk_alarm=bool(raw.get("disk_free_alarm")),
        memory_bytes=raw.get("mem_used"),
        memory_limit_bytes=raw.get("mem_limit"),
    )


def _queue(raw: Mapping[str, Any]) -> Queue:
    statistics: Mapping[str, Any] = raw.get("message_stats") or {}
    waiting = _samples(raw.get("messages_ready_details"))
    return Queue(
        name=raw["name"],
        kind=raw["type"],
        # A new queue has no numbers yet.
        ready=raw.get("messages_ready") or 0,
        unacked=raw.get("messages_unacknowledged") or 0,
        consumers=raw.get("consumers"),
        members=tuple(sorted(host(name) for name in raw.get("members") or ())),
        online=tuple(sorted(host(name) for name in raw.get("online") or ())),
        leader=host(raw.get("leader") or ""),
        in_per_second=_rate(statistics.get("publish_details")),
        out_per_second=_rate(statistics.get("ack_details")),
        backlog_seconds=_unbroken(waiting, lambda value: value > 0),
        held_seconds=_unbroken(_samples(raw.get("messages_unacknowledged_details")), lambda value: value > 0),
        # Without any acknowledged message, there are no samples.
        silent_seconds=_since_change(_samples(statistics.get("ack_details")))
        if statistics.get("ack_details")
        else _span(waiting),
        head_at=raw.get("head_message_timestamp"),
        counted=raw.get("counted", True),
    )


def _rate(details: Mapping[str, Any] | None) -> float | None:
    return float(details["rate"]) if details and "rate" in details else None


Samples = list[tuple[float, float]]  # (Unix time, value), newest first


def _samples(details: Mapping[str, Any] | None) -> Samples:
    samples = [
        (sample["timestamp"] / 1000, sample["sample"]) for sample in (details or {}).get("samples", [])
    ]
    return sorted(samples, reverse=True)


def _unbroken(samples: Samples, holds: Any) -> int | None:
    """For how many seconds the condition has held, up to the newest sample."""
    if not samples:
        return None
    last = samples[0][0]
    for at, value in samples:
        if not holds(value):
            break
        last = at
    return int(samples[0][0] - last) if holds(samples[0][1]) else 0


def _since_change(samples: Samples) -> int | None:
    return _unbroken(samples, lambda value: value == samples[0][1])


def _span(samples: Samples) -> int | None:
    return int(samples[0][0] - samples[-1][0]) if samples else None
