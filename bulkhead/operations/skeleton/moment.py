"""Parses and formats the target time of a restore."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from bulkhead.errors import SettingsError

FORM = re.compile(
    r"(?:(?P<day>\d{4}-\d{1,2}-\d{1,2}|today|yesterday)[ T]+)?"
    r"(?P<hour>\d{1,2}):(?P<minute>\d{2})(?::(?P<second>\d{2}(?:\.\d{1,6})?))?"
    r"\s*(?P<zone>[A-Za-z][\w/+-]*|[+-]\d{2}(?::?\d{2})?)?",
    re.IGNORECASE,
)
AGO = re.compile(r"(\d+) ?(s|sec|second|min|minute|h|hour|d|day)s? ago", re.IGNORECASE | re.ASCII)
LATEST = "latest"  # as a time: the end of the archive
END = "end"  # the same for the hosts' program
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
YEARS = range(1000, 9999)  # four digits in every time zone
EXAMPLE = "Examples: --to 14:05, --to '2026-12-22 14:05:30', --to '2026-12-22 14:05 UTC', --to '10 min ago'"


@dataclass(frozen=True)
class Moment:
    at: datetime  # in UTC
    assumed: str = ""  # the zone, if the operator gave none

    def __str__(self) -> str:
        """In UTC, and also in this machine's zone if that differs."""
        local = self.at.astimezone()
        text = f"{_clock(self.at)} UTC"
        if local.utcoffset():
            text += f" ({_clock(local)} {local.tzname()})"
        return text

    @property
    def typed(self) -> str:
        """As an option's value that means the same on any machine and day."""
        return self.for_postgres.replace(".000000", "")

    @property
    def for_postgres(self) -> str:
        return self.at.strftime("%Y-%m-%d %H:%M:%S.%f+00")


def moment_of(seconds: float) -> Moment:
    return Moment(datetime.fromtimestamp(seconds, UTC))


def parse_target(typed: str, now: datetime) -> Moment | None:
    """None for `latest`."""
    return None if typed.strip().lower() == LATEST else parse(typed, now)


def parse(typed: str, now: datetime) -> Moment:
    """`now` has a zone. A time without a date means today, so that a typo cannot restore to yesterday."""
    try:
        moment = _parse(typed, now)
        if moment.at.year not in YEARS:
            raise OverflowError
    except OverflowError:
        raise SettingsError(f"{typed!r} is not a time: the year is out of range.", hint=EXAMPLE) from None
    except ValueError as error:
        raise SettingsError(f"{typed!r} is not a time: {error}.", hint=EXAMPLE) from None
    return moment


def _parse(typed: str, now: datetime) -> Moment:
    text = typed.strip()
    if ago := AGO.fullmatch(text):
        return Moment(now.astimezone(UTC) - timedelta(seconds=int(ago[1]) * SECONDS[ago[2][0].lower()]))
    match = FORM.fullmatch(text)
    if match is None:
        raise SettingsError(f"{typed!r} is not a time.", hint=EXAMPLE)
    zone = _zone(match["zone"]) if match["zone"] else None
    day = (match["day"] or "today").lower()
    today = now.astimezone(zone)
    if day in ("today", "yesterday"):
        day = (today - timedelta(days=day == "yesterday")).strftime("%Y-%m-%d")
    year, month, date = map(int, day.split("-"))
    second = float(match["second"] or 0)
    naive = datetime(year, month, date, int(match["hour"]), int(match["minute"]), int(second))
    naive += timedelta(microseconds=round(second % 1 * 1e6))
    # Without a zone, astimezone() uses this machine's, with the daylight saving time of that day.
    aware = naive.replace(tzinfo=zone) if zone else naive.astimezone()
    return Moment(aware.astimezone(UTC), "" if zone else str(aware.tzname()))


def _zone(name: str) -> tzinfo:
    if name.upper() in ("Z", "UTC", "GMT"):
        return UTC
    if name[0] in "+-":
        digits = name[1:].replace(":", "").ljust(4, "0")
        if int(digits[:2]) > 23 or int(digits[2:]) > 59:
            raise ValueError(f"the offset {name} is out of range")
        offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:]))
        return timezone(-offset if name[0] == "-" else offset)
    try:
        return ZoneInfo(name)
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise SettingsError(
            f"{name!r} is not a known time zone.",
            hint="Use UTC, an offset such as +01:00, or a name such as Europe/Berlin.",
        ) from None


def _clock(at: datetime) -> str:
    return at.strftime("%Y-%m-%d %H:%M:%S") + (f".{at.microsecond // 1000:03}" if at.microsecond else "")
