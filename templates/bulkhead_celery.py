"""Makes `task.delay()` wait until RabbitMQ has stored the task (docs/workers.md). Import it in the settings.

A deploy adds this module to the release. It only changes defaults, so the project's own transport options
win, wherever they are set. A Django setting could not do that: Celery may not read any.
"""

from __future__ import annotations

import socket
from typing import Any

from amqp import spec
from celery import Celery
from kombu.exceptions import OperationalError
from kombu.transport import pyamqp

# Longer than a queue's leader election. After it, Celery sends the task again, which can duplicate it.
_CONFIRM_SECONDS = 15
_BLOCKED_SECONDS = 0.1
_OPTIONS = {
    "confirm_publish": True,
    # By default, one silent broker uses up the time for all of them.
    "connect_retries_timeout": 15,
}
_original_connection_for_write = Celery.connection_for_write


class _Channel(pyamqp.Channel):
    """A broker with an alarm stops reading, and delivers what was sent once it clears. So this neither sends
    more, nor lets Celery retry on another connection."""

    _is_confirmation_due = False

    def basic_publish_confirm(self, *args: Any, **kwargs: Any) -> Any:
        kwargs["confirm_timeout"] = kwargs.get("confirm_timeout") or kwargs.get("timeout") or _CONFIRM_SECONDS
        connection = self.connection
        try:
            if self._is_confirmation_due:
                self.wait([spec.Basic.Ack, spec.Basic.Nack], timeout=_BLOCKED_SECONDS)
                self._is_confirmation_due = False
            return super().basic_publish_confirm(*args, **kwargs)
        except socket.timeout:  # noqa: UP041 - not an alias before Python 3.10
            if not connection.has_alarm:
                raise
            self._is_confirmation_due = True
            raise OperationalError("The brokers are low on memory or disk. Run: bulkhead status") from None


class _Connection(pyamqp.Connection):
    Channel = _Channel
    has_alarm = False

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        if kwargs.get("confirm_publish") and not {"on_blocked", "on_unblocked"} & kwargs.keys():
            kwargs["on_blocked"] = lambda _reason: setattr(self, "has_alarm", True)
            kwargs["on_unblocked"] = lambda: setattr(self, "has_alarm", False)
        super().__init__(*args, **kwargs)


def _connection_for_write(app: Any, *args: Any, **kwargs: Any) -> Any:
    connection = _original_connection_for_write(app, *args, **kwargs)
    if "amqp" in str(connection.transport_cls):
        connection.transport_options = {**_OPTIONS, **connection.transport_options}
    return connection


pyamqp.Transport.Connection = _Connection
Celery.connection_for_write = _connection_for_write
