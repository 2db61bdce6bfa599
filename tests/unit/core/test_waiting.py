"""A wait ends at the first successful poll, or with the result of the poll at the deadline."""

import math
import operator
from collections.abc import Callable, Iterator

import pytest

from bulkhead.cluster.waiting import retry_until
from bulkhead.errors import FailedError, LostError, OvertakenError, UnreachableError
from bulkhead.node import waiting
from bulkhead.node.waiting import poll_until


class Clock:
    """Time advances only during pauses and slow polls."""

    def __init__(self) -> None:
        self.now = 100.0
        self.pauses: list[float] = []

    def monotonic(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.pauses.append(seconds)
        self.now += seconds


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    own = Clock()
    monkeypatch.setattr(waiting, "time", own)
    return own


def looks(*seen: object) -> Callable[[], object]:
    """Returns these results in order. A further poll is an error."""
    remaining: Iterator[object] = iter(seen)
    return lambda: next(remaining)


def test_immediate_success_does_not_sleep(clock: Clock) -> None:
    assert poll_until(looks("up"), seconds=0, poll_seconds=1) == "up"
    assert clock.pauses == []


def test_polling_stops_at_the_first_success(clock: Clock) -> None:
    assert poll_until(looks(0, 0, 7), seconds=60, poll_seconds=2) == 7
    assert clock.pauses == [2, 2]


def test_caller_supplies_the_condition(clock: Clock) -> None:
    wrong = looks(["no load balancer answers"], ["lb1 says down"], [])
    assert poll_until(wrong, operator.not_, seconds=60, poll_seconds=1) == []
    assert clock.pauses == [1, 1]


def test_last_poll_at_the_deadline_is_returned(clock: Clock) -> None:
    result = poll_until(looks("a", "b", "c"), lambda seen: seen == "d", seconds=3, poll_seconds=2)
    assert result == "c"
    assert clock.pauses == [2, 1], "the last pause ends at the deadline"


def test_slow_poll_that_started_in_time_counts(clock: Clock) -> None:
    def slow() -> str:
        clock.now += 90
        return "up"

    assert poll_until(slow, seconds=5, poll_seconds=1) == "up"
    assert poll_until(slow, lambda _: False, seconds=5, poll_seconds=1) == "up", "one look, and no pause"
    assert clock.pauses == []


def test_polling_continues_without_a_deadline(clock: Clock) -> None:
    assert poll_until(looks(*[False] * 1000, True), seconds=math.inf, poll_seconds=0.5)
    assert clock.pauses == [0.5] * 1000


def test_exception_stops_polling(clock: Clock) -> None:
    def interrupted() -> bool:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        poll_until(interrupted, seconds=60, poll_seconds=1)
    assert clock.pauses == []


def tries(*outcomes: object) -> Callable[[], object]:
    """Returns these results in order, and raises any that is an Error."""
    remaining = iter(outcomes)

    def one() -> object:
        outcome = next(remaining)
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    return one


def test_retry_stops_at_the_first_success(clock: Clock) -> None:
    act = tries(FailedError("busy"), UnreachableError("lb1", "away"), None)
    assert retry_until(act, seconds=60, poll_seconds=2) is None
    assert clock.pauses == [2, 2]


def test_at_the_deadline_the_last_error_is_raised(clock: Clock) -> None:
    with pytest.raises(FailedError, match="second"):
        retry_until(tries(FailedError("first"), FailedError("second")), seconds=2, poll_seconds=2)
    assert clock.pauses == [2]


@pytest.mark.parametrize("error", [LostError("lost"), OvertakenError("lb1", "a later operation was here")])
def test_lost_lock_is_not_retried(clock: Clock, error: Exception) -> None:
    with pytest.raises(type(error)):
        retry_until(tries(error, "done"), seconds=60, poll_seconds=2)
    assert clock.pauses == []
