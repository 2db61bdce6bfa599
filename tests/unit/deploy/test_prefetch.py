"""When a Celery worker resubscribes. Celery and the broker are fakes."""

from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.node.application.prefetch import Subscription


class TaskConsumer:
    """As Kombu's: it keeps the tag of each queue, and subscribes only to queues without one."""

    def __init__(self) -> None:
        self._active_tags = {"celery": 1}
        self.calls: list[tuple[str, int]] = []
        self.channel = SimpleNamespace(basic_cancel=lambda tag: self.calls.append(("cancel", tag)))

    def qos(self, *, prefetch_count: int, apply_global: bool) -> None:
        assert not apply_global, "quorum queues refuse it"
        self.calls.append(("count", prefetch_count))

    def consume(self) -> None:
        assert not self._active_tags
        self._active_tags["celery"] = 2
        self.calls.append(("consume", 2))


@pytest.fixture
def worker() -> Any:
    return SimpleNamespace(
        initial_prefetch_count=4, qos=SimpleNamespace(value=4), task_consumer=TaskConsumer()
    )


AGAIN = [("count", 4), ("consume", 2), ("cancel", 1)]


def test_task_with_an_eta_uses_no_prefetch_slot(worker: Any) -> None:
    subscription = Subscription(worker, set())
    subscription.update()
    assert worker.task_consumer.calls == []
    worker.qos.value = 5
    subscription.update()
    assert worker.task_consumer.calls == AGAIN
    subscription.update()
    worker.qos.value = 4  # the task is due
    subscription.update()
    assert worker.task_consumer.calls == AGAIN


def test_a_busy_worker_leaves_messages_to_the_others(worker: Any) -> None:
    reserved = {1, 2, 3, 4}
    subscription = Subscription(worker, reserved)
    worker.qos.value = 5
    subscription.update()
    assert worker.task_consumer.calls == []
    reserved.pop()
    subscription.update()
    assert worker.task_consumer.calls == AGAIN


def test_prefetch_count_is_restored_after_a_reconnect(worker: Any) -> None:
    worker.initial_prefetch_count = worker.qos.value = 1
    subscription = Subscription(worker, set())
    subscription.update()
    worker.initial_prefetch_count = worker.qos.value = 4
    subscription.update()
    assert worker.task_consumer.calls == AGAIN
