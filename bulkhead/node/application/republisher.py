"""Copies messages that a Celery worker has received to other queues."""

from __future__ import annotations

import logging
import socket
import time
from collections.abc import Mapping
from typing import Any

from bulkhead.node.brokers.messages import HEADERS, fresh_properties

TIMEOUT_SECONDS = 10  # the worker's event loop waits meanwhile, and must not miss two heartbeats
PAUSE_SECONDS = 10  # after a failure

log = logging.getLogger("bulkhead.worker")


class BlockedError(Exception):
    """The broker is low on memory or disk."""


class Republisher:
    """Publishes on its own connection: a blocked one would also block the worker's acknowledgements."""

    def __init__(self) -> None:
        self._connection: Any = None
        self._blocked = False
        self._pause_until = 0.0

    def put(
        self,
        template: Any,
        message: Any,
        queue: str,
        *,
        declare: Mapping[str, Any] | None = None,
        headers: Mapping[str, Any] | None = None,
        **properties: Any,
    ) -> bool:
        """Whether the broker has confirmed a copy of the message.

        `template` is the worker's connection. `declare` has the arguments of a queue that may not exist.
        """
        if time.monotonic() < self._pause_until:
            return False
        properties |= fresh_properties(message.properties)
        properties[HEADERS].pop("compression", None)  # Kombu has decompressed the body
        properties[HEADERS].update(headers or {})
        try:
            channel = self._channel(template)
            if declare:
                channel.queue_declare(queue, durable=True, auto_delete=False, arguments=declare)
            copy = channel.prepare_message(message.body)
            copy.properties = properties
            channel.basic_publish(copy, routing_key=queue, mandatory=True, timeout=TIMEOUT_SECONDS)
        except Exception as error:
            log.warning("Cannot copy a task to queue %s: %r", queue, error)
            self._pause_until = time.monotonic() + PAUSE_SECONDS
            if not self._blocked:  # the broker would not notice that a blocked connection closed
                self._disconnect()
            return False
        return True

    def _channel(self, template: Any) -> Any:
        """A channel that has just accepted a message."""
        if self._blocked:
            self._await_unblocked()
        if self._connection is not None:
            try:
                return self._probe()
            except BlockedError:
                raise
            except Exception:  # closed while it was idle
                self._disconnect()
        options = {
            **template.transport_options,
            "confirm_publish": True,
            "on_blocked": self._on_blocked,
            "on_unblocked": self._on_unblocked,
            "read_timeout": TIMEOUT_SECONDS,
            "write_timeout": TIMEOUT_SECONDS,
        }
        self._connection = template.clone(heartbeat=0, transport_options=options)
        self._connection.connect()
        return self._probe()

    def _probe(self) -> Any:
        """Publishes a message that no queue receives. A task in its place would stay unread in a blocked
        connection, and run a second time when the alarm clears."""
        channel = self._connection.default_channel
        channel.basic_publish(channel.prepare_message(b""), routing_key="", timeout=TIMEOUT_SECONDS)
        return channel

    def _on_blocked(self, _reason: str) -> None:
        self._blocked = True
        raise BlockedError("the broker is low on memory or disk")

    def _on_unblocked(self) -> None:
        self._blocked = False

    def _await_unblocked(self) -> None:
        """Raises BlockedError until the broker unblocks the connection, or closes it."""
        try:
            while self._blocked:
                self._connection.drain_events(timeout=0.01)
        except socket.timeout:  # noqa: UP041 - not TimeoutError in the Python 3.9 of some releases
            self._on_blocked("")
        except Exception as error:
            log.info("The blocked connection was closed: %r", error)
        self._disconnect()

    def _disconnect(self) -> None:
        connection, self._connection, self._blocked = self._connection, None, False
        if connection is not None:
            connection.collect(socket_timeout=0.1)  # close() would wait for the broker
