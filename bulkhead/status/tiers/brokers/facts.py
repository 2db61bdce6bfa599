"""Combines the brokers' reports into one view of their cluster."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.cluster import rabbitmq
from bulkhead.config.inventory import Inventory
from bulkhead.status.host_facts import HostFacts


def queues_of(inventory: Inventory) -> Mapping[str, Mapping[str, Any]]:
    """The queues in the application's description."""
    queues: Mapping[str, Mapping[str, Any]] = inventory.application.get("queues") or {}
    return queues


def clusters(nodes: Iterable[HostFacts]) -> list[rabbitmq.BrokerCluster]:
    """The cluster as each broker sees it, corrected by what each reports about its own replicas."""
    brokers = list(nodes)
    critical = {node.host: node.critical for node in brokers if node.critical is not None}
    return [rabbitmq.corrected(node.broker, critical) for node in brokers if node.broker is not None]


def seen_by_brokers(nodes: Iterable[HostFacts]) -> rabbitmq.BrokerCluster | None:
    """The cluster as the best informed broker sees it. While a broker is frozen, the management APIs of all
    others hang on it (20 s and more); then this uses each broker's own metrics."""
    brokers = list(nodes)
    best = rabbitmq.best(clusters(brokers))
    metrics = rabbitmq.from_metrics({node.host: node.metrics for node in brokers if node.metrics is not None})
    if best is not None and best.queues is not None:
        return rabbitmq.with_depths(best, metrics)
    return metrics
