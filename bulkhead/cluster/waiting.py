"""Polls until a condition holds or a deadline passes.

A wait that the operator or a stopping thread must be able to interrupt uses an event instead.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from bulkhead.errors import FATAL, Error

Seen = TypeVar("Seen")


def poll_until(
    poll: Callable[[], Seen],
    is_done: Callable[[Seen], object] = bool,
    *,
    seconds: float,
    poll_seconds: float,
) -> Seen:
    """Calls `poll` until `is_done` accepts its result or the deadline passes, and returns the last result.
    Calls it at least once."""
    deadline = time.monotonic() + seconds
    while True:
        result = poll()
        remaining = deadline - time.monotonic()
        if is_done(result) or remaining <= 0:
            return result
        # Other machines send no events, so polling is the only way.
        time.sleep(min(poll_seconds, remaining))


def retry_until(act: Callable[[], Seen], *, seconds: float, poll_seconds: float) -> Seen:
    """Calls `act` until it raises no Error, and returns its result. Raises the last Error at the deadline,
    and an error of FATAL at once."""

    def attempt() -> Seen | Error:
        try:
            return act()
        except FATAL:
            raise
        except Error as error:
            return error

    last = poll_until(
        attempt, lambda outcome: not isinstance(outcome, Error), seconds=seconds, poll_seconds=poll_seconds
    )
    if isinstance(last, Error):
        raise last
    return last
