"""Parsing of target times."""

import os
import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton.moment import parse


@pytest.fixture(autouse=True)
def in_berlin() -> Iterator[None]:
    """An hour ahead of UTC in winter, and two in summer."""
    before = os.environ.get("TZ")
    os.environ["TZ"] = "Europe/Berlin"
    time.tzset()
    yield
    os.environ.pop("TZ")
    if before is not None:
        os.environ["TZ"] = before
    time.tzset()


NOW = datetime(2026, 12, 22, 23, 30, tzinfo=UTC)  # half past midnight in Berlin


@pytest.mark.parametrize(
    ("text", "at"),
    [
        ("2026-12-22 14:05", "2026-12-22 13:05:00"),
        ("2026-12-22T14:05:07", "2026-12-22 13:05:07"),
        ("2026-07-01 14:05", "2026-07-01 12:05:00"),
        ("2026-12-22 14:05 UTC", "2026-12-22 14:05:00"),
        ("2026-12-22T14:05:07Z", "2026-12-22 14:05:07"),
        ("2026-12-22 14:05+02:00", "2026-12-22 12:05:00"),
        ("2026-12-22 14:05 -0330", "2026-12-22 17:35:00"),
        ("2026-12-22 14:05 America/New_York", "2026-12-22 19:05:00"),
        ("0:05", "2026-12-22 23:05:00"),  # today is the 23rd in Berlin
        ("0:05 UTC", "2026-12-22 00:05:00"),
        ("yesterday 14:05", "2026-12-22 13:05:00"),
        ("10 min ago", "2026-12-22 23:20:00"),
        ("2 hours ago", "2026-12-22 21:30:00"),
    ],
)
def test_ordinary_forms_of_time(text: str, at: str) -> None:
    assert parse(text, NOW).at == datetime.fromisoformat(f"{at}+00:00")


def test_a_time_is_shown_in_both_zones_and_names_an_assumed_one() -> None:
    moment = parse("2026-12-22 14:05:07.5", NOW)
    assert str(moment) == "2026-12-22 13:05:07.500 UTC (2026-12-22 14:05:07.500 CET)"
    assert moment.assumed == "CET"
    assert moment.for_postgres == "2026-12-22 13:05:07.500000+00"
    assert parse("14:05 UTC", NOW).assumed == ""


@pytest.mark.parametrize(
    "text", ["", "noon", "2026-12-22", "25:00", "2026-13-01 10:00", "10:00 Nowhere/At_All", "10"]
)
def test_invalid_time_is_refused_with_examples(text: str) -> None:
    with pytest.raises(SettingsError) as refused:
        parse(text, NOW)
    assert refused.value.hint
