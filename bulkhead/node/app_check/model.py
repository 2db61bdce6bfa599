"""What the rules get, and what they return."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import PurePath
from typing import Any, NamedTuple

MAX_DEPTH = 8


class Finding(NamedTuple):
    check: str
    setting: str
    message: str  # never has a value of the settings
    fix: str = ""
    is_certain: bool = False  # only such a finding can stop a deploy


class Value(NamedTuple):
    """A string or path somewhere in a setting."""

    keys: tuple[str | int, ...]  # the setting's name, then keys and indexes
    text: str

    @property
    def path(self) -> str:
        return ".".join(key for key in self.keys if isinstance(key, str))

    @property
    def name(self) -> str:
        return self.path.rpartition(".")[2].upper()

    def assign(self, expression: str) -> str:
        return in_overlay(
            f"{self.keys[0]}{''.join(f'[{json.dumps(key)}]' for key in self.keys[1:])} = {expression}"
        )


def in_overlay(statement: str) -> str:
    return f"In the overlay: {statement}"


@dataclass
class Site:
    settings: Mapping[str, Any]
    defaults: Mapping[str, Any]  # Django's
    environment: Mapping[str, str]  # before the application changed it
    names: Sequence[str]  # public
    host_count: int  # that run the application
    has_workers: bool
    previews_domain: str = ""

    @cached_property
    def values(self) -> list[Value]:
        """Those of the settings that the project has set."""
        own = ((name, value) for name, value in self.settings.items() if value is not self.defaults.get(name))
        return [match for name, value in own for match in _walk(value, (name,))]

    def get(self, path: str) -> Any:
        value: Any = self.settings
        for key in path.split("."):
            value = value.get(key) if isinstance(value, Mapping) else None
        return value

    def has_app(self, name: str) -> bool:
        return any(f"{app}.".startswith(f"{name}.") for app in self.settings["INSTALLED_APPS"])


def _walk(value: Any, keys: tuple[str | int, ...]) -> Iterator[Value]:
    kind = type(value)  # isinstance() would evaluate Django's lazy objects
    if issubclass(kind, str | PurePath | bytes):
        yield Value(keys, value.decode(errors="replace") if issubclass(kind, bytes) else str(value))
    elif len(keys) < MAX_DEPTH and issubclass(kind, dict | list | tuple):
        for key, item in value.items() if issubclass(kind, dict) else enumerate(value):
            if type(key) in (str, int):
                yield from _walk(item, (*keys, key))
