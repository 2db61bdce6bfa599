"""Sets a Celery worker's prefetch count on a quorum queue.

Quorum queues reject a global (per-channel) prefetch count. Celery requests one, unless the application
declares quorum queues or has a recent Kombu. A per-consumer count is fixed, but Celery needs to raise it: a
task with an ETA stays unacknowledged in the worker until it is due, and a few of them would block all other
tasks. So the worker resubscribes whenever it holds another one.
"""

from __future__ import annotations

from typing import Any

POLL_SECONDS = 1.0


class Subscription:
    """One worker's subscription, for the lifetime of a broker connection."""

    def __init__(self, worker: Any, reserved: Any) -> None:
        self.worker = worker  # celery.worker.consumer.Consumer
        self.reserved = reserved  # requests that run or will run as soon as a process is free
        self.count = worker.initial_prefetch_count
        self.waiting = 0

    def update(self, **_: Any) -> None:
        # Lower after a lost connection, if the application asks for that.
        count = self.worker.initial_prefetch_count
        waiting = self.worker.qos.value - count
        if waiting <= self.waiting and count <= self.count:
            self.waiting = waiting
        # Otherwise each task with an ETA would admit `count` ordinary tasks, while other workers are idle.
        elif len(self.reserved) < count:
            self.count, self.waiting = count, waiting
            self.subscribe()

    def subscribe(self) -> None:
        """Resubscribes. Delivered messages stay with the old subscription, and can still be acknowledged."""
        consumer = self.worker.task_consumer
        consumer.qos(prefetch_count=self.count, apply_global=False)
        old = list(consumer._active_tags.values())
        consumer._active_tags.clear()
        consumer.consume()
        for tag in old:
            consumer.channel.basic_cancel(tag)


def count_by_consumer(app: Any) -> None:
    from celery import bootsteps
    from celery.worker import state
    from kombu.transport.pyamqp import Transport

    # Celery reads here whether it must request a global prefetch count.
    Transport.qos_semantics_matches_spec = lambda *_: True

    class Prefetch(bootsteps.StartStopStep):  # type: ignore[misc]  # Celery is installed only in releases
        requires = ("celery.worker.consumer.tasks:Tasks",)

        def start(self, worker: Any) -> None:
            # Celery would lower the count after a lost connection, and may never raise it again.
            worker.app.conf.worker_enable_prefetch_count_reduction = False
            worker.qos.callback = Subscription(worker, state.reserved_requests).update

        def register_with_event_loop(self, worker: Any, hub: Any) -> None:
            # Celery's loop applies the count only if it differs from the previous one.
            hub.call_repeatedly(POLL_SECONDS, lambda: setattr(worker.qos, "prev", None))

    app.steps["consumer"].add(Prefetch)
