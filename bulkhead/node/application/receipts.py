"""Makes a Celery task that does not finish a dead letter, and never starts it twice (ADR 56).

Celery acknowledges a task without `acks_late` when it starts, and then only the worker knows of it. So the
worker first stores a copy, the receipt, in a queue of its own. It holds the receipt unacknowledged while the
task runs, and gets it back after a lost connection. If the worker dies, its successor rejects the receipt, or
the receipt expires. Either way, the broker moves it to the dead letters.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import logging
import os
import socket
import uuid
from typing import Any

from bulkhead.node.application.republisher import TIMEOUT_SECONDS, Republisher
from bulkhead.node.brokers.messages import INTERRUPTED, RECEIPT, RECEIPTS_PREFIX, TIME_LIMIT

# A receipt outlasts its task's time limit by this much, so that it cannot expire during a reconnect.
MARGIN_SECONDS = 60
TWO_WEEKS = 14 * 86400 * 1000
ARGUMENTS = {"x-queue-type": "quorum", "x-expires": TWO_WEEKS, "x-consumer-timeout": TWO_WEEKS}

log = logging.getLogger("bulkhead.worker")


def reserve_name(queue: str) -> str:
    """A name for the queue of receipts that no other live worker has. Later releases reuse it."""
    host, lock = os.environ.get("NODE_NAME") or socket.gethostname(), socket.socket(socket.AF_UNIX)
    for number in itertools.count():
        name = f"{RECEIPTS_PREFIX}{queue}.{host}.{number}"
        try:
            lock.bind(f"\0bulkhead/{os.getuid()}/{uuid.uuid5(uuid.NAMESPACE_OID, name)}")
            break
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
    lock.detach()  # open as long as this process and its pool
    return name


class Receipts:
    """The receipts of one worker, each known by a token."""

    def __init__(self, worker: Any, queue: str, republisher: Republisher) -> None:
        self.running: dict[str, Any] = {}  # Celery's requests
        self._worker, self._queue, self._republisher = worker, queue, republisher
        self._name = reserve_name(queue)
        self._owner = uuid.uuid4().hex  # starts each token
        self._template: Any = None  # the last connection
        self._channel: Any = None
        self._held: dict[str, int] = {}  # delivery tags on that channel
        self._failed: set[str] = set()  # kept, because a rejection can be lost

    def subscribe(self) -> None:
        self._held.clear()
        self._template = self._worker.connection
        self._channel = self._template.channel()
        self._channel.queue_declare(self._name, durable=True, auto_delete=False, arguments=ARGUMENTS)
        self._channel.basic_consume(self._name, callback=self._receive)

    def issue(self, request: Any) -> str | None:
        """The token of a new receipt. None if the broker has not confirmed it."""
        token = f"{self._owner}.{uuid.uuid4().hex}"
        limit = request.time_limits[0] or request.task.time_limit or self._worker.controller.time_limit
        if not self._put(request, token, INTERRUPTED, limit + MARGIN_SECONDS):
            return None
        self.running[token] = request
        return token

    def close(self, token: str | None, *, failed: bool = False) -> None:
        """Deletes the receipt, or makes it a dead letter: now, or when the broker delivers it."""
        if token in self.running:
            del self.running[token]
            if failed:
                self._failed.add(token)
            self._settle(token)

    def dead_letter(self, request: Any, cause: str) -> bool:
        """Whether the broker has confirmed a receipt without an owner, which every worker rejects."""
        return self._put(request, "", cause, 1)

    def hand_back(self, token: str) -> None:
        """Returns a task that has not started to its queue."""
        message = self.running[token].message
        self.close(token, failed=not self._republisher.put(self._template, message, self._queue))

    def _put(self, request: Any, token: str, cause: str, seconds: float) -> bool:
        return self._republisher.put(
            self._template,
            request.message,
            self._name,
            headers={RECEIPT: {"token": token, "queue": self._queue, "cause": cause}},
            expiration=str(min(int(seconds * 1000), TWO_WEEKS // 2)),
        )

    def _receive(self, message: Any) -> None:
        token = (message.headers or {}).get(RECEIPT, {}).get("token", "")
        self._held[token] = message.delivery_tag
        if token not in self.running:
            self._settle(token)

    def _settle(self, token: str) -> None:
        if (tag := self._held.pop(token, None)) is None:
            return
        with contextlib.suppress(*self._worker.connection_errors):  # the broker delivers it again
            if token.startswith(self._owner) and token not in self._failed:
                self._channel.basic_ack(tag)
            else:
                self._channel.basic_reject(tag, requeue=False)


def round_trip(channel: Any, queue: str) -> None:
    """Returns once the queue's leader has got what the channel has sent. Raises OSError if it is silent."""
    from amqp import spec

    # A passive declaration, because queue_declare() takes no timeout.
    channel.send_method(spec.Queue.Declare, "BsbbbbbF", (0, queue, True, False, False, False, False, None))
    try:
        channel.wait(spec.Queue.DeclareOk, timeout=TIMEOUT_SECONDS)
    except socket.timeout:  # noqa: UP041 - not TimeoutError in the Python 3.9 of some releases
        raise ConnectionError("the broker does not respond") from None


class Supervisor:
    """Stands between a worker and its pool of processes."""

    def __init__(self, worker: Any, queue: str, republisher: Republisher) -> None:
        self._worker, self._queue = worker, queue
        self._receipts = Receipts(worker, queue, republisher)
        self._execute = worker.controller._process_task
        worker.controller._process_task = self._submit
        worker.pool.flush = self._flush

    def connected(self) -> None:
        """Also repairs the pool after a lost connection, when Celery takes all its processes to be idle."""
        pool = self._worker.pool._pool
        busy = {job._write_to for job in pool._cache.values()}
        for process in pool._pool:
            if process in busy and self._worker.controller.semaphore.value:
                self._worker.controller.semaphore.acquire(lambda: None)
                pool._busy_workers.add(process.inqW_fd)
        self._receipts.subscribe()
        known = {job.correlation_id for job in pool._cache.values()}
        for token, request in list(self._receipts.running.items()):
            if not request.time_start and request.id not in known:
                self._receipts.hand_back(token)

    def shut_down(self) -> None:
        """The pool has stopped."""
        for token, request in list(self._receipts.running.items()):
            if not request.time_start:
                self._receipts.hand_back(token)
        with contextlib.suppress(*self._worker.connection_errors):
            if self._worker.task_consumer:
                round_trip(self._worker.task_consumer.channel, self._queue)  # the last receipts arrive

    def _flush(self) -> None:
        """At a stop or a lost connection, the pool forgets the tasks that no process has accepted yet. Those
        in a process's pipe run all the same, so it must keep them."""
        pool = self._worker.pool._pool
        sent = [job for job in pool._cache.values() if job._write_to and not job._accepted]
        for job in sent:
            job._accepted = True
        try:
            pool.flush()
        finally:
            for job in sent:
                job._accepted = False

    def _submit(self, request: Any) -> None:
        """A process is free for this task."""
        if not request.task.acks_late:
            # In a timer, because the pool's callbacks must neither wait for the broker nor raise its errors.
            self._worker.timer.call_after(0, self._start_once, (request,))
            return
        if request.task.reject_on_worker_lost is None:
            request.task.reject_on_worker_lost = True
        self._start(request, None)

    def _start_once(self, request: Any) -> None:
        from celery import bootsteps

        worker, channel = self._worker, request.message.channel
        if worker.blueprint.state != bootsteps.RUN or channel is not worker.task_consumer.channel:
            return  # the broker delivers it again
        token = self._receipts.issue(request)
        try:
            round_trip(channel, self._queue)  # on a dead connection, another worker gets the task
            request.message.ack()
            request.acknowledged = True
            round_trip(channel, self._queue)
        except Exception:
            self._receipts.close(token, failed=request.acknowledged)
            raise
        self._start(request, token)
        # TLS may have buffered further frames, which would not wake the event loop.
        worker.hub.call_soon(worker.connection.transport.on_readable, channel.connection, worker.hub)

    def _start(self, request: Any, token: str | None) -> None:
        on_success, on_failure = request.on_success, request.on_failure

        def succeed(*args: Any, **kwargs: Any) -> None:
            try:
                on_success(*args, **kwargs)  # calls fail() if the task has raised an exception
            finally:
                self._receipts.close(token)

        def fail(exc_info: Any, *args: Any, **kwargs: Any) -> None:
            cause = cause_of(request, exc_info.exception)
            is_copied = bool(cause) and self._receipts.dead_letter(request, cause)
            self._receipts.close(token, failed=bool(cause) and not is_copied)
            if cause:
                log.error("Task %s becomes a dead letter: %s", request.humaninfo(), cause)
                (request.acknowledge if is_copied else request.reject)()
            on_failure(exc_info, *args, **kwargs)

        request.on_success, request.on_failure = succeed, fail
        self._execute(request)
        if request._already_revoked:
            self._receipts.close(token)


def cause_of(request: Any, error: Any) -> str:
    """Why the task becomes a dead letter. Empty if it has failed by itself, or runs again."""
    from celery.exceptions import Retry, SoftTimeLimitExceeded, TimeLimitExceeded, WorkerLostError

    if isinstance(error, Retry):
        return ""
    task, error = request.task, getattr(error, "exc", error)  # the pool wraps its own errors
    if isinstance(error, (SoftTimeLimitExceeded, TimeLimitExceeded)):
        return TIME_LIMIT
    is_killed = isinstance(error, (WorkerLostError, SystemExit))
    is_cancelled = request._already_revoked or request._already_cancelled
    runs_again = (task.acks_late and task.reject_on_worker_lost) or getattr(task, "retry_on_worker_lost", 0)
    return INTERRUPTED if is_killed and not is_cancelled and not runs_again else ""


def keep_receipts(app: Any, queue: str, republisher: Republisher) -> None:
    from celery import bootsteps

    class KeepReceipts(bootsteps.StartStopStep):  # type: ignore[misc]  # Celery is installed only in releases
        requires = ("celery.worker.consumer.tasks:Tasks",)
        supervisor: Supervisor | None = None

        def start(self, worker: Any) -> None:
            is_prefork = worker.controller.semaphore and worker.pool.uses_semaphore
            if is_prefork and worker.connection.transport.driver_type == "amqp":
                self.supervisor = self.supervisor or Supervisor(worker, queue, republisher)
                self.supervisor.connected()

        def shutdown(self, _worker: Any) -> None:
            if self.supervisor:
                self.supervisor.shut_down()

    app.steps["consumer"].add(KeepReceipts)
