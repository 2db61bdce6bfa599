"""Due times of cron expressions and periods, compared with a direct reading of crontab(5)."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from hypothesis import assume, example, given
from hypothesis import strategies as st

from bulkhead.node.application.schedule import parse_schedule

TIMESTAMPS = st.integers(1_700_000_000, 4_200_000_000)  # includes 2100, which is not a leap year
PERIODS = st.builds(int.__mul__, st.integers(1, 500), st.sampled_from([1, 60, 3600, 86400]))


@dataclass(frozen=True)
class Field:
    text: str
    values: frozenset[int]


def fields(low: int, high: int) -> st.SearchStrategy[Field]:
    def span(bounds: list[int], step: int) -> Field:
        first, last = min(bounds), max(bounds)
        text = str(first) if first == last else f"{first}-{last}" + (f"/{step}" if step > 1 else "")
        return Field(text, frozenset(range(first, last + 1, step)))

    def union(parts: list[Field]) -> Field:
        values = frozenset(value for part in parts for value in part.values)
        return Field(",".join(part.text for part in parts), values)

    def every(step: int) -> Field:
        return Field(f"*/{step}" if step > 1 else "*", frozenset(range(low, high + 1, step)))

    steps = st.integers(1, high)
    spans = st.builds(span, st.lists(st.integers(low, high), min_size=1, max_size=2), steps)
    return steps.map(every) | st.lists(spans, min_size=1, max_size=2).map(union)


CRONS = st.tuples(fields(0, 59), fields(0, 23), fields(1, 31), fields(1, 12), fields(0, 7))
# A weekday that starts with * must match too: 29 February on a Sunday, up to 40 years apart.
RAREST = tuple(
    Field(text, frozenset([value])) for text, value in [("0", 0), ("0", 0), ("29", 29), ("2", 2), ("*/7", 0)]
)


def expression(cron: tuple[Field, ...]) -> str:
    return " ".join(field.text for field in cron)


def expected_due(cron: tuple[Field, ...], now: int) -> int | None:
    minutes, hours, days, months, weekdays = cron
    combine = all if days.text.startswith("*") or weekdays.text.startswith("*") else any
    offsets = [hour * 3600 + minute * 60 for hour in hours.values for minute in minutes.values]
    midnight = datetime.fromtimestamp(now - now % 86400, UTC)
    for age in range(41 * 366):
        day = midnight - timedelta(days=age)
        is_weekday = not weekdays.values.isdisjoint({day.isoweekday(), day.isoweekday() % 7})
        if day.month in months.values and combine([day.day in days.values, is_weekday]):
            start = int(day.timestamp())
            if past := [start + offset for offset in offsets if start + offset <= now]:
                return max(past)
    return None


def fires(calendar: str, timestamp: int) -> bool:
    """Whether OnCalendar= matches. test_timer_schedule.py checks examples against systemd itself."""

    def matches(pattern: str, value: int) -> bool:
        if pattern.startswith("00/"):
            return value % int(pattern[3:]) == 0
        return pattern == "*" or value in map(int, pattern.split(","))

    time = datetime.fromtimestamp(timestamp, UTC)
    weekdays, _, rest = calendar.removesuffix(" UTC").partition("*-")
    values = (time.month, time.day, time.hour, time.minute, time.second)
    is_weekday = not weekdays or time.ctime()[:3] in weekdays
    return is_weekday and all(map(matches, re.split("[- :]", rest), values, strict=False))


@given(CRONS, TIMESTAMPS)
@example(RAREST, 1_800_000_000)
def test_cron_is_due_at_the_latest_matching_minute(cron: tuple[Field, ...], now: int) -> None:
    due = expected_due(cron, now)
    assume(due is not None)
    schedule = parse_schedule(expression(cron), None)
    assert schedule.last_due(now) == due
    assert schedule.last_due(due) == due
    assert any(fires(calendar, due) for calendar in schedule.calendars())


@given(PERIODS, TIMESTAMPS)
def test_period_is_due_once_in_each_interval(seconds: int, now: int) -> None:
    schedule = parse_schedule(None, seconds)
    due = schedule.last_due(now)
    assert due <= now < due + seconds
    assert schedule.last_due(due - 1) == due - seconds
    assert any(fires(calendar, due) for calendar in schedule.calendars())


@given(st.text("015*/,-", min_size=1, max_size=5))
@example("*/00")
def test_malformed_cron_field_is_named_in_the_error(minutes: str) -> None:
    try:
        schedule = parse_schedule(f"{minutes} * * * *", None)
    except ValueError as error:
        message = str(error)
    else:
        assert 0 <= 7200 - schedule.last_due(7200) < 3600
        return
    assert "minute" in message
