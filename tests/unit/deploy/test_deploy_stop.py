"""The signals that stop an operation, and when they are ignored."""

import os
import signal
import threading

import pytest

from bulkhead.operations.skeleton.stop import SIGNALS, stoppable


@pytest.mark.parametrize("number", list(SIGNALS))
def test_signal_requests_a_stop_without_exiting(number: signal.Signals) -> None:
    output: list[str] = []
    with stoppable(output.append) as stopping:
        for _ in range(2):
            os.kill(os.getpid(), number)
        assert stopping.is_set()
    name = SIGNALS[number]
    assert sorted(line.partition("finishing")[0] for line in output) == [f"{name}: ", f"{name}: still "]
    os.kill(os.getpid(), number)  # releasing the lock must not be interrupted


def test_handlers_are_restored_without_a_signal() -> None:
    before = signal.getsignal(signal.SIGINT)
    with stoppable(print):
        pass
    assert signal.getsignal(signal.SIGINT) is before


def test_ignored_signal_stays_ignored() -> None:
    """As under nohup."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with stoppable(print) as stopping:
        os.kill(os.getpid(), signal.SIGHUP)
        assert not stopping.is_set()


def test_stop_message_is_printed_from_another_thread() -> None:
    """The signal arrives while the main thread prints, and a reentrant print is an error in Python."""
    threads: list[threading.Thread] = []
    with stoppable(lambda _line: threads.append(threading.current_thread())):
        os.kill(os.getpid(), signal.SIGINT)
    assert threads != [threading.main_thread()]
    assert len(threads) == 1
