"""Makes `task.delay()` wait until RabbitMQ has stored the task (docs/workers.md).

bulkhead_startup.py imports it with Celery. It only changes defaults, so the project's own transport options
win, wherever they are set. A Django setting could not do that: Celery may not read any.
"""

from __future__ import annotations

import os
import time
from typing import Any

from celery.app.base import Celery
from celery.app.utils import Settings
from kombu.exceptions import OperationalError
from kombu.transport import pyamqp

# Longer than a queue's leader election. After it, Celery sends the task again, which can duplicate it.
_CONFIRM_SECONDS = 15
_PAUSE_SECONDS = 15
_ALARM = "The brokers block publishers: they are low on memory or disk. Run: bulkhead status"
_OPTIONS = {
    "confirm_publish": True,
    # By default, one silent broker uses up the time for all of them.
    "connect_retries_timeout": 15,
}
_original_connection_for_write = Celery.connection_for_write


class _Channel(pyamqp.Channel):
    paused_until = 0.0  # for the whole process

    def basic_publish_confirm(self, *args: Any, **kwargs: Any) -> Any:
        connection = self.connection
        if connection is None or connection.on_blocked:  # closed, or its owner handles alarms
            return super().basic_publish_confirm(*args, **kwargs)
        if time.monotonic() < _Channel.paused_until:
            raise OperationalError(_ALARM)
        kwargs["confirm_timeout"] = kwargs.get("confirm_timeout") or kwargs.get("timeout") or _CONFIRM_SECONDS
        connection.on_blocked = _pause
        try:
            return super().basic_publish_confirm(*args, **kwargs)
        except (TimeoutError, OperationalError):
            connection.collect()  # Kombu's orderly close would wait for the same broker
            raise
        finally:
            connection.on_blocked = None


def _pause(_reason: str) -> None:
    """A broker keeps each blocked connection, and delivers its task when the alarm clears. So retries would
    add duplicates, and Celery does not retry this error."""
    _Channel.paused_until = time.monotonic() + _PAUSE_SECONDS
    raise OperationalError(_ALARM)


def _connection_for_write(app: Any, *args: Any, **kwargs: Any) -> Any:
    connection = _original_connection_for_write(app, *args, **kwargs)
    if "amqp" in str(connection.transport_cls):
        connection.transport_options = {**_OPTIONS, **connection.transport_options}
    return connection


pyamqp.Connection.Channel = _Channel
Celery.connection_for_write = _connection_for_write
# A preview has no broker and no worker. An attribute of the class wins over any configuration.
if "BULKHEAD_PREVIEW" in os.environ:
    Settings.task_always_eager = True
