"""The wrapper around a Celery worker, without Celery's event loop."""

import os
import select
import signal
import sys
from collections.abc import Callable
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest

from bulkhead.node.application import queue_worker


def test_signal_wakes_an_idle_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    celery: Any = ModuleType("celery")
    celery.bootsteps = SimpleNamespace(StartStopStep=object)
    monkeypatch.setitem(sys.modules, "celery", celery)
    app = SimpleNamespace(steps={"consumer": set()})
    readers: list[tuple[Any, Callable[[int], bytes], int]] = []
    hub = SimpleNamespace(add_reader=lambda *arguments: readers.append(arguments))
    before = signal.signal(signal.SIGUSR1, lambda *_: None)
    try:
        queue_worker.heed_signals(app)
        (step,) = app.steps["consumer"]
        step().register_with_event_loop(None, hub)
        ((reader, read, size),) = readers
        assert not select.select([reader], [], [], 0)[0]
        os.kill(os.getpid(), signal.SIGUSR1)
        assert select.select([reader], [], [], 10)[0], "nothing wakes the event loop"
        assert read(size)
        assert not select.select([reader], [], [], 0)[0], "the event loop would spin"
    finally:
        os.close(signal.set_wakeup_fd(-1))
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.parametrize(
    ("sender", "exitcode", "expected"),
    [(None, 3, 3), ("celery@host", 3, 3), ("celery@host", None, 0), (SimpleNamespace(exitcode=1), None, 1)],
)
def test_process_exits_with_its_code_whatever_the_signals_sender(
    monkeypatch: pytest.MonkeyPatch, sender: object, exitcode: int | None, expected: int
) -> None:
    codes: list[int] = []
    monkeypatch.setattr(os, "_exit", codes.append)
    sent = SimpleNamespace(connect=lambda receiver, **_: receiver(sender=sender, exitcode=exitcode))
    queue_worker.leave_at_once(SimpleNamespace(worker_process_shutdown=sent, worker_shutdown=sent))
    assert codes == [expected, expected]
