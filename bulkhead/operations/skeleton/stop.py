"""Lets Ctrl-C, a closed terminal or `kill` stop an operation where it is safe to stop."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

SAY_SECONDS = 1.0
# Their names in messages.
SIGNALS = {
    signal.SIGINT: "Ctrl-C",
    signal.SIGHUP: "The terminal was closed",
    signal.SIGTERM: "SIGTERM",
}


@contextmanager
def stoppable(say: Callable[[str], None], *, abortable: bool = False) -> Iterator[threading.Event]:
    """Yields an event that stop signals set. The operation then finishes the hosts in progress, and starts no
    others. After the first signal the handlers stay until the process exits, because a later signal would
    interrupt the final message and the release of the lock. `abortable`: a further Ctrl-C raises
    KeyboardInterrupt, for operations whose steps can take hours."""
    stopping = threading.Event()
    messages: list[threading.Thread] = []
    if threading.current_thread() is not threading.main_thread():
        yield stopping
        return

    def stop(number: int, _frame: object) -> None:
        nonlocal abortable
        if abortable and stopping.is_set() and number == signal.SIGINT:
            abortable = False
            raise KeyboardInterrupt
        again = "still " if stopping.is_set() else ""
        stopping.set()
        cause = SIGNALS[signal.Signals(number)]
        line = f"{cause}: {again}finishing the hosts in progress, then stopping. The cluster stays up."
        line += " Press Ctrl-C again to stop immediately." if abortable else ""
        # In a thread: the signal may arrive during a print, and Python does not allow another one inside it.
        messages.append(threading.Thread(target=say, args=(line,), daemon=True))
        messages[-1].start()

    # An ignored signal stays ignored, as nohup expects.
    before = {number: signal.getsignal(number) for number in SIGNALS}
    handled = [number for number, handler in before.items() if handler is not signal.SIG_IGN]
    for number in handled:
        signal.signal(number, stop)
    try:
        yield stopping
    finally:
        for thread in messages:
            thread.join(SAY_SECONDS)
        abortable = False
        if not stopping.is_set():
            for number in handled:
                signal.signal(number, before[number])


class StoppedError(Exception):
    """The operator stopped the operation, and it has reached a safe point."""
