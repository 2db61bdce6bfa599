"""Keeps Celery tasks with a countdown or an ETA in the broker until they are nearly due.

Celery would hold such a task in the worker, unacknowledged. Every restart of the worker then counts toward
the delivery limit, the consumer timeout closes the channel, and the queue cannot truncate its log.

Instead the worker moves the message to a delay queue, which has no consumers and one time to live for all its
messages. When that expires, the broker returns the message to its own queue, and a worker decides again. If a
message cannot be moved, Celery holds it.
"""

from __future__ import annotations

import time
from typing import Any

from bulkhead.node.application.republisher import Republisher

# The longest is below the three hours for which a worker remembers a revoked task.
DELAYS_SECONDS = (15, 120, 900, 7200)
# As for Celery's own delay queues. Permissions, alerts and `bulkhead status` rely on it.
PREFIX = "celery_delayed_"


def delay_for(remaining_seconds: float) -> int | None:
    """The longest delay that ends before the task is due. None if it is due sooner."""
    return max((delay for delay in DELAYS_SECONDS if delay <= remaining_seconds), default=None)


def delay_queue(queue: str, delay: int) -> tuple[str, dict[str, Any]]:
    """Its name and its arguments."""
    return f"{PREFIX}{delay}s.{queue}", {
        "x-queue-type": "quorum",
        "x-message-ttl": delay * 1000,
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": queue,
        "x-dead-letter-strategy": "at-least-once",
        "x-overflow": "reject-publish",  # which at-least-once requires
    }


def delay_in_broker(app: Any, queue: str, republisher: Republisher) -> None:
    from celery import bootsteps
    from celery.utils.time import maybe_iso8601, maybe_make_aware
    from celery.worker import state

    def delay_of(message: Any) -> int | None:
        headers = message.headers or {}
        try:
            if not headers.get("eta") or headers.get("id") in state.revoked:
                return None
            due = maybe_make_aware(maybe_iso8601(headers["eta"]), app.timezone)
            return delay_for(due.timestamp() - time.time())
        except (AttributeError, OverflowError, TypeError, ValueError):
            return None  # Celery rejects the message, and logs why

    class Countdown(bootsteps.Step):  # type: ignore[misc]  # Celery is installed only in releases
        def __init__(self, worker: Any, **options: Any) -> None:
            super().__init__(worker, **options)
            create_handler = worker.create_task_handler

            def create_task_handler() -> Any:
                handle = create_handler()
                is_amqp = worker.connection.transport.driver_type == "amqp"

                def on_message(message: Any) -> None:
                    if delay := delay_of(message):
                        name, arguments = delay_queue(queue, delay)
                        if republisher.put(worker.connection, message, name, declare=arguments):
                            message.ack()
                            return
                    handle(message)

                return on_message if is_amqp else handle

            worker.create_task_handler = create_task_handler

    app.steps["consumer"].add(Countdown)
