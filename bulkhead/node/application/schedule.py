"""Timer schedules, in UTC: multiples of a period since the Unix epoch, or a cron expression.

Due times depend only on the clock, so all hosts agree on them without coordination.
"""

from __future__ import annotations

import math
import time
from dataclasses import dataclass
from datetime import UTC, datetime

from cronsim import CronSim, CronSimError

WEEKDAYS = ("Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat")


def parse_schedule(cron: str | None, every_seconds: int | None) -> Cron | Period:
    """Raises ValueError, with the reason, if it is never due."""
    return Cron(cron) if cron else Period(int(every_seconds or 0))


@dataclass(frozen=True)
class Period:
    seconds: int

    def last_due(self, now: float) -> int:
        """The latest due time that is not after `now`, as a Unix timestamp."""
        return int(now // self.seconds * self.seconds)

    def calendars(self) -> list[str]:
        """Values of systemd's OnCalendar= that include every due time. It repeats only within a day, an hour
        or a minute, so they may include others."""
        if self.seconds % 86400 == 0:
            return ["*-*-* 00:00:00 UTC"]
        if self.seconds % 3600 == 0:
            return [f"*-*-* 00/{math.gcd(self.seconds // 3600, 24)}:00:00 UTC"]
        if self.seconds % 60 == 0:
            return [f"*-*-* *:00/{math.gcd(self.seconds // 60, 60)}:00 UTC"]
        return [f"*-*-* *:*:00/{math.gcd(self.seconds, 60)} UTC"]


class Cron:
    """The five fields of crontab(5), as numbers."""

    def __init__(self, expression: str) -> None:
        self._expression = expression
        try:
            self.last_due(time.time())
        except CronSimError as error:
            raise ValueError(str(error).lower()) from None
        except StopIteration:
            raise ValueError("no date matches it") from None

    def _before(self, timestamp: float) -> CronSim:
        return CronSim(self._expression, datetime.fromtimestamp(timestamp, UTC), reverse=True)

    def last_due(self, now: float) -> int:
        return int(next(self._before(now // 60 * 60 + 60)).timestamp())

    def calendars(self) -> list[str]:
        cron = self._before(0)
        fields = ((cron.minutes, 60), (cron.hours, 24), (cron.days, 31), (cron.months, 12))
        minutes, hours, days, months = (
            "*" if len(numbers) == count else ",".join(f"{number:02}" for number in sorted(numbers))
            for numbers, count in fields
        )
        names = [name for day, name in enumerate(WEEKDAYS) if {day, day + 7} & cron.weekdays]
        weekdays, clock = ",".join(names) + " ", f"{hours}:{minutes}:00 UTC"
        if not cron.day_and:  # day and weekday are both restricted, so a match of either is enough
            return [f"*-{months}-{days} {clock}", f"{weekdays}*-{months}-* {clock}"]
        return [f"{weekdays if len(names) < 7 else ''}*-{months}-{days} {clock}"]
