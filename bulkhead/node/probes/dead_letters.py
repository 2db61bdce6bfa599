"""Runs on a broker for `bulkhead dead-letters`: lists, retries or discards dead letters.

The argument is JSON: {"action", "address", "virtual_host", "queue", "limit"}. The sender adds the call of
main() with the logins, and with the keys of the messages to retry or discard. The output is JSON.

A message leaves the queue only when it is acknowledged, and a retried one only after the broker has confirmed
its copy. All others return when the connection closes, so an interruption loses none.
"""

import contextlib
import datetime
import hashlib
import json
import sys
from collections.abc import Iterator
from typing import Any

from bulkhead.node.brokers.messages import HEADERS, RECEIPT, fresh_properties

CA_FILE = "/etc/bulkhead/pki/ca.crt"
TIMEOUT_SECONDS = 30
MAX_TEXT = 200  # characters of a field in the listing


def connect(settings: dict[str, Any], logins: list[dict[str, str]]) -> Any:
    """Tries the logins in order: after a rotation, the first one works only once it is converged."""
    import amqp

    def on_blocked(_reason: str) -> None:
        raise SystemExit("the brokers block publishers, because one is low on memory or disk")

    for login in logins:
        context = {"cafile": CA_FILE, "check_hostname": True}
        connection = amqp.Connection(
            host=f"{settings['address']}:5671",
            userid=login["name"],
            password=login["password"],
            virtual_host=settings["virtual_host"],
            ssl={"context": context, "server_hostname": settings["address"]},
            confirm_publish=True,
            on_blocked=on_blocked,
            connect_timeout=TIMEOUT_SECONDS,
            read_timeout=TIMEOUT_SECONDS,
            write_timeout=TIMEOUT_SECONDS,
        )
        with contextlib.suppress(amqp.AccessRefused):
            connection.connect()
            return connection
    raise SystemExit("the broker refuses the inventory's password; run `bulkhead converge`")


def describe(message: Any) -> dict[str, Any]:
    """The fields of DeadLetter (cluster/dead_letters.py)."""
    headers = message.properties.get(HEADERS) or {}
    deaths = headers.get("x-death")
    death = deaths[0] if deaths and isinstance(deaths, list) else {}  # the latest
    receipt = headers[RECEIPT] if isinstance(headers.get(RECEIPT), dict) else {}
    at = death.get("time")
    fields = {
        "id": headers.get("id") or message.properties.get("message_id"),
        "task": headers.get("task"),
        "queue": receipt.get("queue") or death.get("queue"),
        "reason": receipt.get("cause") or death.get("reason"),
        "arguments": " ".join(str(headers[name]) for name in ("argsrepr", "kwargsrepr") if name in headers),
    }
    texts = {name: str(value or "") for name, value in fields.items()}
    key = hashlib.sha256(repr((texts, at, message.body)).encode()).hexdigest()[:16]
    return {
        **texts,
        "key": key,
        "id": texts["id"][:MAX_TEXT] or key,
        "task": texts["task"][:MAX_TEXT],
        "arguments": texts["arguments"][:MAX_TEXT],
        "time": int(at.replace(tzinfo=datetime.UTC).timestamp()) if at else None,
    }


def receive(channel: Any, queue: str, count: int) -> Iterator[Any]:
    for _ in range(count):
        message = channel.basic_get(queue)
        if message is None:
            return
        yield message


class Publisher:
    """Returns messages to their queues."""

    def __init__(self, connection: Any) -> None:
        import amqp

        self._connection = connection
        self._channel = connection.channel()
        self._refusals: dict[str, str] = {}
        # No queue receives this. If the broker is blocked, it keeps no copy of a real message.
        self._channel.basic_publish(amqp.Message(b""), routing_key="", timeout=TIMEOUT_SECONDS)

    def retry(self, message: Any, queue: str) -> str:
        """Why the message was not published, or an empty string."""
        import amqp

        if not queue:
            return "they name no queue"
        if queue not in self._refusals:
            copy = amqp.Message(message.body, **fresh_properties(message.properties))
            try:
                self._channel.basic_publish(copy, routing_key=queue, mandatory=True, timeout=TIMEOUT_SECONDS)
            except amqp.exceptions.MessageNacked:
                self._refusals[queue] = f"queue {queue} is full"
            except amqp.ChannelError as error:
                missing = error.reply_code == 312  # NO_ROUTE
                self._refusals[queue] = f"queue {queue} does not exist" if missing else str(error)
                # The confirm of a returned message still follows, and must not count for the next one.
                self._channel = self._connection.channel()
        return self._refusals.get(queue, "")

    def close(self) -> None:
        self._connection.close()


def run(settings: dict[str, Any], request: dict[str, Any]) -> dict[str, Any]:
    with connect(settings, request["operator"]) as connection:
        channel = connection.channel()
        channel.auto_decode = False  # bodies stay bytes
        total = channel.queue_declare(settings["queue"], passive=True).message_count
        # Messages that fail again during a retry are behind this count.
        messages = receive(channel, settings["queue"], min(total, settings["limit"]))
        if settings["action"] == "list":
            return {"total": total, "letters": [describe(message) for message in messages]}
        is_retry = settings["action"] == "retry"
        publisher = Publisher(connect(settings, request["application"])) if is_retry else None
        keys = set(request["keys"])
        done = 0
        kept: dict[str, int] = {}
        for message in messages:
            letter = describe(message)
            if letter["key"] not in keys:
                continue
            if publisher and (reason := publisher.retry(message, letter["queue"])):
                kept[reason] = kept.get(reason, 0) + 1
            else:
                channel.basic_ack(message.delivery_tag)
                done += 1
        if publisher:
            publisher.close()  # not after an error: a blocked broker would not respond
        return {"done": done, "kept": kept}


def main(request: dict[str, Any]) -> None:
    try:
        import amqp
    except ImportError:
        raise SystemExit("python3-amqp is not installed; run `bulkhead converge`") from None
    try:
        print(json.dumps(run(json.loads(sys.argv[1]), request)))
    except (OSError, amqp.AMQPError) as error:
        raise SystemExit(str(error) or type(error).__name__) from None
