"""Due times of timers, compared with systemd's for the same schedule."""

import datetime
import re
import subprocess

import pytest

from bulkhead.node.application.schedule import parse_schedule


def at(text: str) -> float:
    return datetime.datetime.fromisoformat(f"{text}+00:00").timestamp()


@pytest.mark.parametrize(
    ("cron", "now", "due"),
    [
        ("15 3 * * *", "2026-05-04T03:15:00", "2026-05-04T03:15"),
        ("15 3 * * *", "2026-05-04T03:14:59", "2026-05-03T03:15"),
        ("*/20 9-17 * * 1-5", "2026-05-03T12:00", "2026-05-01T17:40"),  # a Sunday: Friday's last
        ("0 0 1 * 1", "2026-05-06T00:00", "2026-05-04T00:00"),  # the first, or a Monday
        ("0 0 */2 * 1", "2026-05-06T00:00", "2026-04-27T00:00"),  # an odd day that is a Monday
        ("0 12 * * 7", "2026-05-04T00:00", "2026-05-03T12:00"),  # 7 is Sunday as well
        ("0 0 29 2 *", "2026-01-01T00:00", "2024-02-29T00:00"),
    ],
)
def test_the_last_due_time_of_a_cron_expression(cron: str, now: str, due: str) -> None:
    assert parse_schedule(cron, None).last_due(at(now)) == at(due)


def test_periods_count_from_the_epoch() -> None:
    assert parse_schedule(None, 420).last_due(at("1970-01-01T00:20")) == 840


@pytest.mark.parametrize(
    ("cron", "reason"),
    [
        ("61 * * * *", "minute"),
        ("0 0 30 2 *", "day-of-month"),
        ("5-1 * * * *", "minute"),
        ("0 */0 * * *", "hour"),
        ("1,,2 * * * *", "minute"),
        ("0 0 * *", "number of fields"),
    ],
)
def test_an_expression_that_is_never_due_is_refused(cron: str, reason: str) -> None:
    with pytest.raises(ValueError, match=re.escape(reason)):
        parse_schedule(cron, None)


@pytest.mark.parametrize(
    ("cron", "every_seconds"),
    [
        ("15 3 * * *", None),
        ("*/20 9-17 1,15 * 1-5", None),
        ("0 0 */2 * 1", None),
        (None, 7),
        (None, 45),
        (None, 90),
        (None, 420),
        (None, 3600),
        (None, 5 * 3600),
        (None, 86400),
        (None, 7 * 86400),
    ],
)
def test_systemd_fires_at_every_due_time(cron: str | None, every_seconds: int | None) -> None:
    schedule = parse_schedule(cron, every_seconds)
    after = at("2026-05-04T11:11:11")
    analyze = ["systemd-analyze", "calendar", "--iterations=40", "--base-time=2026-05-04 11:11:11 UTC"]
    calls = set()
    for calendar in schedule.calendars():
        output = subprocess.run(
            [*analyze, calendar],
            capture_output=True, text=True, check=True, env={"TZ": "UTC", "PATH": "/usr/bin:/bin"},
        ).stdout  # fmt: skip
        elapses = re.findall(r"(?:elapse|Iter.+): \w+ ([\d-]+) ([\d:]+) UTC", output)
        assert len(elapses) == 40, output
        calls |= {at(f"{day}T{time}") for day, time in elapses}
    due = {schedule.last_due(call) for call in calls}
    assert {due_time for due_time in due if due_time > after} <= calls
