"""Retries a step of an operation."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from bulkhead.errors import FATAL, Error
from bulkhead.node.waiting import retry

T = TypeVar("T")


def retry_until(act: Callable[[], T], *, seconds: float, poll_seconds: float) -> T:
    """The result of the first call without an Error. Raises one of FATAL at once, others at the deadline."""
    return retry(
        act,
        Error,
        seconds=seconds,
        poll_seconds=poll_seconds,
        only_if=lambda error: not isinstance(error, FATAL),
    )
