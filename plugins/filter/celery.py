"""Filters for the variables of role celery."""

from collections.abc import Iterable, Mapping
from typing import Any

from bulkhead.config.shape import queue_child_megabytes


def celery_queues(queues: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The value of `celery_queues`: `application | queues | celery_queues`."""
    return [{**queue, "child_megabytes": queue_child_megabytes(queue)} for queue in queues]


def celery_schedules(schedules: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """The value of `celery_schedules`, without empty fields."""
    return [{name: value for name, value in entry.items() if value is not None} for entry in schedules]


def broker_addresses(brokers: Iterable[Mapping[str, str]], front_ends: Iterable[str], port: int) -> str:
    """Addresses that clients try in order: first the load balancers' front ends, then every broker."""
    return ",".join(
        f"{address}:{port}" for address in [*front_ends, *(broker["address"] for broker in brokers)]
    )


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {
            "celery_queues": celery_queues,
            "celery_schedules": celery_schedules,
            "broker_addresses": broker_addresses,
        }
