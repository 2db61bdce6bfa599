"""Collector for the queues' replicas, and the age of their messages, which quorum queues do not report."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from bulkhead.node.brokers import probe
from bulkhead.node.metrics.gauges import Sample, gauge
from bulkhead.node.probing import Settings, tls_context

HISTORY = (10, 5)  # age and step of the samples to request: only the newest one is needed
MAX_OBSERVATIONS = 2880  # a day


class Observation(NamedTuple):
    time: float
    arrived: int  # all messages so far: acknowledged, being processed or waiting


class Backlog:
    """Messages leave a queue in order. If fewer have been taken than had arrived at some time, then a message
    from that time is still waiting."""

    def __init__(self) -> None:
        self._observations: deque[Observation] = deque()
        self._acknowledged = 0

    def age_seconds(self, now: float, *, ready: int, unacknowledged: int, acknowledged: int) -> float:
        if not ready or acknowledged < self._acknowledged:  # a broker's restart lowers the counter
            self._observations.clear()
        self._acknowledged = acknowledged
        taken = acknowledged + unacknowledged
        while self._observations and self._observations[0].arrived <= taken:
            self._observations.popleft()
        if ready and len(self._observations) < MAX_OBSERVATIONS:
            self._observations.append(Observation(now, taken + ready))
        return now - self._observations[0].time if self._observations else 0.0


def limits(settings: Mapping[str, int]) -> Iterator[Sample]:
    """A separate collector, so that rules know the application's queues while no broker responds."""
    for name, seconds in settings.items():
        yield gauge("queue_time_limit_seconds", seconds, queue=name)


class Queues:
    def __init__(self) -> None:
        self._backlogs: dict[str, Backlog] = {}

    def collect(self, settings: Settings) -> Iterator[Sample]:
        tls_context.cache_clear()  # the certificate may have been renewed
        try:
            queues = probe.named_queues({**settings, "history": HISTORY})
        except ConnectionRefusedError:
            return  # unit_active reports a stopped broker
        for queue in queues:
            name = queue["name"]
            acks = (queue.get("message_stats") or {}).get("ack_details", {}).get("samples", ())
            age = self._backlogs.setdefault(name, Backlog()).age_seconds(
                time.monotonic(),
                ready=queue.get("messages_ready") or 0,
                unacknowledged=queue.get("messages_unacknowledged") or 0,
                acknowledged=max((ack["sample"] for ack in acks), default=0),
            )
            yield gauge("queue_oldest_message_age_seconds", round(age), queue=name)
            if queue.get("members") and queue.get("online") is not None:
                yield gauge("queue_replicas", len(queue["members"]), queue=name)
                yield gauge("queue_replicas_online", len(queue["online"]), queue=name)
