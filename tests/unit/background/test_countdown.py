"""Where a task with a countdown waits. The scenario `celery` tests this with Celery and a broker."""

from types import SimpleNamespace
from typing import Any

import pytest

from bulkhead.cluster.rabbitmq import DELAY_PREFIX
from bulkhead.node.application import republisher
from bulkhead.node.application.countdown import delay_for, delay_queue
from bulkhead.node.application.republisher import Republisher

HEADERS = {"task": "shop.note", "compression": "application/x-gzip", "x-death": [], "x-delivery-count": 9}
MESSAGE = SimpleNamespace(body=b"[]", properties={"application_headers": HEADERS, "expiration": "5"})


class Broker:
    """The worker's connection, its clones and their channel."""

    def __init__(self) -> None:
        self.transport_options: dict[str, Any] = {}
        self.default_channel = self
        self.connections = 0
        self.alarm = False
        self.confirm_is_due = False
        self.failures = 0
        self.published: list[tuple[str, Any]] = []

    def clone(self, transport_options: dict[str, Any], **_options: Any) -> Broker:
        self.transport_options = transport_options
        return self

    def connect(self) -> None:
        self.connections += 1

    def collect(self, **_options: Any) -> None:
        assert not self.alarm, "the broker would keep the connection"

    def drain_events(self, **_options: Any) -> None:
        if self.confirm_is_due:  # the broker still confirms the empty message that met the alarm
            self.confirm_is_due = False
        elif self.alarm:
            raise TimeoutError
        else:
            self.transport_options["on_unblocked"]()

    def prepare_message(self, body: bytes) -> Any:
        return SimpleNamespace(body=body)

    def queue_declare(self, name: str, **_options: Any) -> None:
        assert name.startswith(DELAY_PREFIX)

    def basic_publish(self, message: Any, routing_key: str, **_options: Any) -> None:
        if self.failures:
            self.failures -= 1
            raise ConnectionResetError
        if routing_key:
            self.published.append((routing_key, message.properties))
        if self.alarm:
            self.confirm_is_due = True
            self.transport_options["on_blocked"]("low on disk")


@pytest.fixture(autouse=True)
def _no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(republisher, "PAUSE_SECONDS", 0)


@pytest.mark.parametrize("seconds", [-5, 0, 14.9, 15, 180, 5 * 3600 + 1, 30 * 86400])
def test_delays_expire_shortly_before_the_task_is_due(seconds: float) -> None:
    remaining = seconds
    while delay := delay_for(remaining):
        remaining -= delay
    assert min(seconds, 0) <= remaining < 15


def test_republished_message_has_no_delivery_history() -> None:
    broker = Broker()
    name, arguments = delay_queue("mail", 120)
    assert Republisher().put(broker, MESSAGE, name, declare=arguments)
    assert broker.published == [("celery_delayed_120s.mail", {"application_headers": {"task": "shop.note"}})]
    assert "compression" in HEADERS, "Celery may still get the original"


def test_a_blocked_broker_gets_one_connection_and_no_task() -> None:
    broker, queues = Broker(), Republisher()
    broker.alarm = True
    assert [queues.put(broker, MESSAGE, "mail") for _ in range(3)] == [False] * 3
    assert (broker.connections, broker.published) == (1, [])
    broker.alarm = False
    assert queues.put(broker, MESSAGE, "mail")


def test_a_connection_that_closed_while_idle_is_replaced() -> None:
    broker, queues = Broker(), Republisher()
    queues.put(broker, MESSAGE, "mail")
    broker.failures = 1
    assert queues.put(broker, MESSAGE, "mail")
    assert (broker.connections, len(broker.published)) == (2, 2)
