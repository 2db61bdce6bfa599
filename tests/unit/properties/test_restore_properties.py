"""Targets of point-in-time recovery."""

import contextlib
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

from hypothesis import example, given
from hypothesis import strategies as st

from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton.moment import Moment, parse

NOW = datetime(2026, 12, 22, 23, 30, tzinfo=UTC)
INSTANTS = st.datetimes(datetime(2000, 1, 1), datetime(2100, 1, 1), timezones=st.just(UTC))
OFFSETS = st.integers(-12 * 60, 14 * 60).map(lambda minutes: timezone(timedelta(minutes=minutes)))
ZONES = st.sampled_from(["Europe/Berlin", "America/St_Johns", "Australia/Lord_Howe"]).map(ZoneInfo)
# Nearly valid: the right shape, with any numbers.
TARGETS = st.builds(
    "{:04}-{}-{} {}:{:02} {}".format,
    st.sampled_from([0, 1, 999, 2026, 9999]),
    st.integers(0, 13),
    st.integers(0, 32),
    st.integers(0, 24),
    st.integers(0, 60),
    st.sampled_from(["", "UTC", "Europe", "x" * 300]) | st.integers(-9999, 9999).map("{:+05}".format),
) | st.builds("{} {} ago".format, st.integers(min_value=0), st.sampled_from(["s", "min", "h", "days"]))


@given(INSTANTS, INSTANTS)
def test_printed_target_parses_to_the_same_instant_on_any_day(instant: datetime, now: datetime) -> None:
    assert parse(Moment(instant).typed, now).at == instant


@given(INSTANTS, OFFSETS)
def test_iso_8601_with_any_offset_is_exact(instant: datetime, zone: timezone) -> None:
    assert parse(instant.astimezone(zone).isoformat(), NOW).at == instant


@given(INSTANTS, ZONES, st.sampled_from([("", 0), ("today", 0), ("yesterday", 1)]))
def test_relative_day_is_that_of_the_given_zone(now: datetime, zone: ZoneInfo, day: tuple[str, int]) -> None:
    name, age = day
    local = parse(f"{name} 12:00 {zone.key}", now).at.astimezone(zone)
    assert (local.date(), local.hour) == (now.astimezone(zone).date() - timedelta(days=age), 12)


@given(TARGETS)
@example("14:05 +24:00")
@example("9999999 days ago")
@example("0001-01-01 00:00 +01")
@example("1 \N{LATIN SMALL LETTER LONG S} ago")
def test_any_target_is_usable_or_a_settings_error(text: str) -> None:
    with contextlib.suppress(SettingsError):
        moment = parse(text, NOW)
        assert "UTC" in str(moment)
        assert datetime.fromisoformat(moment.for_postgres) == moment.at
