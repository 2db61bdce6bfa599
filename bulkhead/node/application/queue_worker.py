"""A Celery worker for one queue, run by the release's own Python.

It reports readiness to systemd once it is connected, and consumes unless it is another release's turn. From
then on, `systemctl status` shows whether it is consuming.
"""

from __future__ import annotations

import argparse
import importlib
import os
import signal
import socket
import sys
import threading
import uuid
from pathlib import Path
from typing import Any

from bulkhead.node.application import error_log, task_signals
from bulkhead.node.application.command import BACKGROUND
from bulkhead.node.application.countdown import delay_in_broker
from bulkhead.node.application.gates import CONSUMER, CONSUMES
from bulkhead.node.application.prefetch import count_by_consumer
from bulkhead.node.application.receipts import keep_receipts
from bulkhead.node.application.republisher import Republisher
from bulkhead.node.notify import notify

CHECK_SECONDS = 2
GATE_SECONDS = 0.25


def is_gate_open() -> bool:
    try:
        release = Path(os.environ["RUNTIME_DIRECTORY"]).with_name(CONSUMER).read_text()
    except FileNotFoundError:
        return True
    return release == os.environ["RELEASE_ID"]


class Watch:
    """Sends systemd the state of this worker's consumer whenever it changes."""

    def __init__(self, queue: str) -> None:
        self.queue = queue
        self.consumer: Any = None
        self.is_open = False  # the gate, as the consumer has last seen it
        self.status = ""
        self.lock = threading.Lock()  # so that an older status cannot overwrite a newer one

    def start(self, sender: Any, **_: Any) -> None:
        """Celery has subscribed, unless the gate is closed. The declaration fails without the queue."""
        count = sender.connection.default_channel.queue_declare(self.queue, passive=True).consumer_count
        if self.tags(sender) and not count:
            raise SystemExit(f"the broker has not registered this worker as a consumer of {self.queue}")
        self.consumer = sender
        self.report()
        notify(READY=1)
        threading.Thread(target=self.run, name="watch", daemon=True).start()

    def tags(self, consumer: Any) -> list[str]:
        # Kombu has no public API for this mapping: {queue: consumer tag}.
        return sorted(consumer.task_consumer._active_tags.values()) if consumer.task_consumer else []

    def describe(self) -> str:
        connection = self.consumer.connection
        is_connected = connection is not None and connection.connected
        if is_connected and self.tags(self.consumer):
            return f"{CONSUMES} {self.queue} from {connection.hostname}"
        if is_connected and not self.is_open:
            return f"standby: another release consumes {self.queue}"
        return f"no broker: does not consume {self.queue}"

    def report(self) -> None:
        with self.lock:
            if (status := self.describe()) != self.status:
                self.status = status
                notify(STATUS=status)

    def run(self) -> None:
        pause = threading.Event()
        while not pause.wait(CHECK_SECONDS):
            self.report()


def follow_gate(app: Any, watch: Watch) -> None:
    """Subscribes only while the gate is open. Tasks that the worker has already received still run."""
    from celery import bootsteps

    class FollowGate(bootsteps.StartStopStep):  # type: ignore[misc]  # Celery is installed only in releases
        requires = ("celery.worker.consumer.tasks:Tasks",)

        def start(self, worker: Any) -> None:
            # Without Celery's event loop, as under gevent, nothing could open the gate later.
            watch.is_open = is_gate_open() or not worker.hub
            subscribe = worker.task_consumer.consume
            worker.task_consumer.consume = lambda: watch.is_open and subscribe()

        def register_with_event_loop(self, worker: Any, hub: Any) -> None:
            hub.call_repeatedly(GATE_SECONDS, self.follow, worker, worker.task_consumer)

        def follow(self, worker: Any, tasks: Any) -> None:
            # Timers can outlive their connection, and also run while the worker shuts down.
            is_running = tasks is worker.task_consumer and worker.blueprint.state == bootsteps.RUN
            if is_running and watch.is_open != is_gate_open():
                watch.is_open = not watch.is_open
                (tasks.consume if watch.is_open else tasks.cancel)()
                watch.report()

    app.steps["consumer"].add(FollowGate)


def heed_signals(app: Any) -> None:
    """An idle worker checks whether it should stop only at an event, or after ten seconds (kombu's event
    loop). This makes each signal an event."""
    from celery import bootsteps

    reader, writer = socket.socketpair()
    reader.setblocking(False)
    writer.setblocking(False)
    signal.set_wakeup_fd(writer.detach(), warn_on_full_buffer=False)  # open as long as this process

    class WakeOnSignal(bootsteps.StartStopStep):  # type: ignore[misc]  # Celery is installed only in releases
        # At the start, and after each loss of the broker, when the loop forgets its readers.
        def register_with_event_loop(self, _consumer: Any, hub: Any) -> None:
            hub.add_reader(reader, reader.recv, 1024)

    app.steps["consumer"].add(WakeOnSignal)


def keep_event_loop(app: Any) -> None:
    """Kombu forgets the current event loop when the broker is lost. A stopping worker would then send no
    heartbeats or acknowledgements while its tasks finish, and the broker would deliver them again."""
    from celery import bootsteps
    from kombu.asynchronous import set_event_loop

    class KeepEventLoop(bootsteps.StartStopStep):  # type: ignore[misc]  # Celery is installed only in releases
        def register_with_event_loop(self, _consumer: Any, hub: Any) -> None:
            set_event_loop(hub)

    app.steps["consumer"].add(KeepEventLoop)


def own_control_queue(app: Any) -> None:
    """Gives each connection a control queue of its own, which lives and dies with it on the same broker.

    Celery reuses one name. That queue is not replicated: while its broker is dead, or still holds the old
    connection, the worker could not declare it, and would consume nothing.
    """
    mailbox = app.control.mailbox
    named = mailbox.get_queue

    def get_queue(hostname: str) -> Any:
        queue = named(f"{hostname}.{uuid.uuid4().hex[:8]}")
        queue.exclusive, queue.durable = True, False
        return queue

    mailbox.get_queue = get_queue


def leave_at_once(signals: Any) -> None:
    """Skips two delays at shutdown. Once all tasks have finished, each process of the pool would sleep for a
    second before it exits, and the worker itself would check for more work for another second."""

    def leave(sender: Any = None, exitcode: int | None = None, **_: Any) -> None:
        os._exit(getattr(sender, "exitcode", exitcode) or 0)

    signals.worker_process_shutdown.connect(leave, weak=False)
    signals.worker_shutdown.connect(leave, weak=False)


def main(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--app", required=True)
    parser.add_argument("--queue", required=True)
    for option in (
        "--concurrency",
        "--prefetch",
        "--soft-time-limit",
        "--time-limit",
        "--child-megabytes",
    ):
        parser.add_argument(option, type=int, required=True)
    options = parser.parse_args(arguments)

    os.environ.update(BACKGROUND)
    sys.path.insert(0, os.getcwd())  # the application; a script has only its own directory there
    from celery import signals

    module, _, name = options.app.partition(":")
    app = getattr(importlib.import_module(module), name)
    watch = Watch(options.queue)
    signals.worker_ready.connect(watch.start, weak=False)
    follow_gate(app, watch)
    heed_signals(app)
    keep_event_loop(app)
    own_control_queue(app)
    count_by_consumer(app)
    republisher = Republisher()
    delay_in_broker(app, options.queue, republisher)
    keep_receipts(app, options.queue, republisher)
    leave_at_once(signals)
    error_log.install()
    task_signals.label_messages()
    task_signals.watch_tasks(options.queue)
    app.worker_main(
        [
            "worker",
            f"--queues={options.queue}",
            f"--hostname={options.queue}.{os.environ['RELEASE_ID']}@{os.environ.get('NODE_NAME', '%h')}",
            f"--concurrency={options.concurrency}",
            f"--prefetch-multiplier={options.prefetch}",
            f"--soft-time-limit={options.soft_time_limit}",
            f"--time-limit={options.time_limit}",
            f"--max-memory-per-child={options.child_megabytes * 1024}",
            "--without-gossip",
            "--without-mingle",
            "--without-heartbeat",
            "--loglevel=INFO",
        ]
    )
