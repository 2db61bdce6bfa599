"""A Celery worker for one queue, run by the release's own Python.

It reports readiness to systemd once a broker has registered it as a consumer, not when the process starts.
From then on, `systemctl status` shows whether it is still consuming.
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
from typing import Any

from bulkhead.node.application import error_log, task_signals
from bulkhead.node.application.countdown import delay_in_broker
from bulkhead.node.application.prefetch import count_by_consumer
from bulkhead.node.notify import notify

CHECK_SECONDS = 2


class Watch:
    """Sends systemd the state of this worker's consumer whenever it changes."""

    def __init__(self, queue: str) -> None:
        self.queue = queue
        self.consumer: Any = None
        self.status = ""

    def start(self, sender: Any, **_: Any) -> None:
        """Celery is about to consume. The broker has given its consumer a tag (basic.consume-ok), and counts
        it among the queue's consumers."""
        count = sender.connection.default_channel.queue_declare(self.queue, passive=True).consumer_count
        if not self.tags(sender) or not count:
            raise SystemExit(f"the broker has not registered this worker as a consumer of {self.queue}")
        self.consumer = sender
        self.report()
        notify(READY=1)
        threading.Thread(target=self.run, name="watch", daemon=True).start()

    def tags(self, consumer: Any) -> list[str]:
        # Kombu has no public API for this mapping: {queue: consumer tag}.
        return sorted(consumer.task_consumer._active_tags.values()) if consumer.task_consumer else []

    def report(self) -> None:
        connection = self.consumer.connection
        if connection is not None and connection.connected and self.tags(self.consumer):
            status = f"consumes {self.queue} from {connection.hostname}"
        else:
            status = f"no broker: does not consume {self.queue}"
        if status != self.status:
            self.status = status
            notify(STATUS=status)

    def run(self) -> None:
        pause = threading.Event()
        while not pause.wait(CHECK_SECONDS):
            self.report()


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

    sys.path.insert(0, os.getcwd())  # the application; a script has only its own directory there
    from celery import signals

    module, _, name = options.app.partition(":")
    app = getattr(importlib.import_module(module), name)
    watch = Watch(options.queue)
    signals.worker_ready.connect(watch.start, weak=False)
    heed_signals(app)
    own_control_queue(app)
    count_by_consumer(app)
    delay_in_broker(app, options.queue)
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
