"""A mistake in the operator's configuration, as one line: place, problem and fix."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from bulkhead.config.sources.ansible_values import is_secret

# Returns the file and line of a value ("inventories/lab/hosts.yml:12"), or None if unknown.
Origin = Callable[[Any], str | None]

LONGEST_SHOWN = 80


def origin_unknown(_: Any) -> str | None:
    return None


@dataclass(frozen=True, order=True)
class Problem:
    where: str  # path of the value, with its file and line
    what: str  # the problem, with the value
    value: str
    hint: str  # the fix, as a sentence

    def __str__(self) -> str:
        return f"{self.where}: {self.what}. {self.hint}"


def shown(value: Any) -> str:
    """The value as one short line, without nested secrets. Callers must hide a secret value itself."""
    line = " ".join(repr(_without_secrets(value)).split())
    return line if len(line) <= LONGEST_SHOWN else line[: LONGEST_SHOWN - 3] + "..."


def _without_secrets(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {
            name: "..." if is_secret(str(name)) else _without_secrets(child) for name, child in value.items()
        }
    if isinstance(value, list | tuple):
        return [_without_secrets(child) for child in value]
    return value


def place(path: str, source: str | None) -> str:
    """A value's path, with its file and line if known."""
    return f"{path} ({source})" if source else path


def listed(names: Iterable[str]) -> str:
    """Names for a sentence: `a`, `a and b`, `a, b and c`; a long list is shortened."""
    entries = list(names)
    if len(entries) > 6:
        return f"{', '.join(entries[:4])} and {len(entries) - 4} more"
    return " and ".join(filter(None, [", ".join(entries[:-1]), *entries[-1:]])) or "none"
