"""Polls or retries until a deadline passes.

A wait that the operator or a stopping thread must be able to interrupt uses an event instead.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import TypeVar

T = TypeVar("T")


def attempts(*, seconds: float, poll_seconds: float) -> Iterator[None]:
    """Yields at once, then after each pause, and for the last time at the deadline."""
    deadline = time.monotonic() + seconds
    yield
    while (remaining := deadline - time.monotonic()) > 0:
        time.sleep(min(poll_seconds, remaining))  # other processes and hosts send no events
        yield


def poll_until(
    poll: Callable[[], T], is_done: Callable[[T], object] = bool, *, seconds: float, poll_seconds: float
) -> T:
    """The first result that `is_done` accepts, or the last one at the deadline."""
    for _ in attempts(seconds=seconds, poll_seconds=poll_seconds):
        if is_done(result := poll()):
            break
    return result


def retry(
    act: Callable[[], T],
    on: type[Exception] | tuple[type[Exception], ...],
    *,
    seconds: float,
    poll_seconds: float,
    only_if: Callable[[Exception], object] = lambda _error: True,
) -> T:
    """The result of the first call that does not raise. Raises the last error at the deadline."""
    for _ in attempts(seconds=seconds, poll_seconds=poll_seconds):
        try:
            return act()
        except on as error:
            if not only_if(error):
                raise
            last = error
    raise last
