"""Retries a step of an operation."""

from collections.abc import Callable

from bulkhead.errors import FATAL, Error
from bulkhead.node.waiting import retry


def retry_until[T](act: Callable[[], T], *, seconds: float, poll_seconds: float) -> T:
    """The result of the first call without an Error. Raises one of FATAL at once, others at the deadline."""
    return retry(
        act,
        Error,
        seconds=seconds,
        poll_seconds=poll_seconds,
        only_if=lambda error: not isinstance(error, FATAL),
    )
