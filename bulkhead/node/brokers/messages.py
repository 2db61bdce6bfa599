"""Prepares a received message to be published again."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

HEADERS = "application_headers"  # py-amqp's name for the property
# Copies of running tasks (application/receipts.py): their queues, their header, and the causes that it names.
RECEIPTS_PREFIX = "celery_running."
RECEIPT = "bulkhead_receipt"
INTERRUPTED, TIME_LIMIT = "interrupted", "time_limit"
# Records of deliveries and dead-lettering.
HISTORY = ("x-death", "x-first-death-", "x-last-death-", "x-delivery-count", "x-acquired-count", RECEIPT)
# `expiration` counts from the first publish. `user_id` must name the publisher, whose login may be another.
OUTDATED = ("expiration", "user_id")


def fresh_properties(properties: Mapping[str, Any]) -> dict[str, Any]:
    """The properties without those that describe earlier deliveries of the message."""
    headers = properties.get(HEADERS) or {}
    return {
        **{name: value for name, value in properties.items() if name not in OUTDATED},
        HEADERS: {name: value for name, value in headers.items() if not name.startswith(HISTORY)},
    }
