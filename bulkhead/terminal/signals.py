"""Runs cleanup before the process exits on SIGTERM or SIGHUP.

Every command runs inside `as_interrupt` (screen.py). A deploy and a drain replace its handlers
(operations/skeleton/stop.py): they first finish the current step.
"""

import contextlib
import signal
import threading
from collections.abc import Callable, Iterator
from types import FrameType

# Sent by a service manager, and when the terminal closes.
ENDS = (signal.SIGTERM, signal.SIGHUP)
Handler = Callable[[int, FrameType | None], None] | signal.Handlers


def _stop(_number: int, _frame: FrameType | None) -> None:
    # A closing terminal sends SIGHUP twice, and the second one would interrupt the cleanup.
    for number in ENDS:
        if signal.getsignal(number) is _stop:
            signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


@contextlib.contextmanager
def _handled(handler: Handler, *numbers: signal.Signals) -> Iterator[None]:
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous = {number: signal.getsignal(number) for number in numbers}
    # Signals that are already ignored (nohup) stay ignored.
    handled = [number for number in numbers if previous[number] is not signal.SIG_IGN]
    for number in handled:
        signal.signal(number, handler)
    try:
        yield
    finally:
        for number in handled:
            signal.signal(number, previous[number])


def as_interrupt() -> contextlib.AbstractContextManager[None]:
    """Turns stop signals into KeyboardInterrupt, so that cleanup runs as after Ctrl-C."""
    return _handled(_stop, *ENDS)


def undisturbed() -> contextlib.AbstractContextManager[None]:
    """Ignores stop signals while cleanup runs."""
    return _handled(signal.SIG_IGN, signal.SIGINT, *ENDS)
