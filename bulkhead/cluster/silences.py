"""Alertmanager's silences, in the form of its API."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from bulkhead.terminal.text import printable

# A silence that matched these would page through the dead man's switch, or fail `bulkhead alerts.test`.
TEST_ALERT = "TestNotification"
NEVER_SILENCED = ("Heartbeat", TEST_ALERT)


@dataclass(frozen=True)
class Matcher:
    label: str
    value: str
    is_regex: bool = False
    is_equal: bool = True

    @classmethod
    def any_of(cls, label: str, values: Sequence[str], *, is_equal: bool = True) -> Matcher:
        if len(values) == 1:
            return cls(label, values[0], is_equal=is_equal)
        return cls(label, "|".join(re.sub(r"([^\w-])", r"\\\1", value) for value in values), True, is_equal)

    def data(self) -> dict[str, Any]:
        return {"name": self.label, "value": self.value, "isRegex": self.is_regex, "isEqual": self.is_equal}

    def __str__(self) -> str:
        operator = ("=~" if self.is_equal else "!~") if self.is_regex else ("=" if self.is_equal else "!=")
        return f"{self.label}{operator}{self.value}"


EXCEPT_SPECIAL = Matcher.any_of("alertname", NEVER_SILENCED, is_equal=False)
EXCEPT_OUTAGES = Matcher("severity", "critical", is_equal=False)


@dataclass(frozen=True)
class Silence:
    id: str
    matchers: tuple[Matcher, ...]
    ends: datetime
    author: str
    reason: str

    @property
    def short_id(self) -> str:
        return self.id[:8]

    @property
    def scope(self) -> str:
        """The alerts that it matches, as a noun phrase."""
        noun = "warnings" if EXCEPT_OUTAGES in self.matchers else "alerts"
        rest = [str(matcher) for matcher in self.matchers if matcher not in (EXCEPT_SPECIAL, EXCEPT_OUTAGES)]
        return printable(f"{noun} with {', '.join(rest)}" if rest else f"all {noun}")

    def __str__(self) -> str:
        return f"{self.scope}, until {self.ends:%Y-%m-%d %H:%M} UTC ({self.author}: {self.reason})"


def parse(silences: Iterable[Mapping[str, Any]]) -> tuple[Silence, ...]:
    """The active silences of a response, ordered by expiry."""
    active = (
        Silence(
            id=printable(silence["id"]),
            matchers=tuple(
                Matcher(matcher["name"], matcher["value"], matcher["isRegex"], matcher.get("isEqual", True))
                for matcher in silence["matchers"]
            ),
            ends=datetime.fromisoformat(silence["endsAt"]),
            author=printable(silence["createdBy"]),
            reason=printable(silence["comment"]),
        )
        for silence in silences
        if silence["status"]["state"] == "active"
    )
    return tuple(sorted(active, key=lambda silence: (silence.ends, silence.id)))
