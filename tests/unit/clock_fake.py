"""A fake clock that advances only when the controller waits for other machines."""

import threading


class Clock:
    """The parts of the module `time` that waiting uses."""

    def __init__(self) -> None:
        self._now = 0.0
        self._lock = threading.Lock()

    def monotonic(self) -> float:
        return self._now

    def sleep(self, seconds: float) -> None:
        with self._lock:
            self._now += seconds
