"""The extras and dependency groups of a pyproject.toml that a release installs."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from packaging.utils import canonicalize_name

from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build.source import read_toml

PRODUCTION = ("prod", "production")  # always installed
_WITH_NAMES = re.compile(r"([^\[]+?) *\[([^\]]*)\]")


class Selection(NamedTuple):
    """The names as the project writes them."""

    extras: tuple[str, ...]
    groups: tuple[str, ...]


def split(text: str) -> tuple[str, list[str]]:
    """Returns both parts of `NAME[A,B]`."""
    match = _WITH_NAMES.fullmatch(text)
    return (match[1], re.findall(r"[^,\s]+", match[2])) if match else (text, [])


def declared(pyproject: Mapping[str, Any]) -> Selection:
    poetry = pyproject.get("tool", {}).get("poetry", {})
    return Selection(
        tuple({**pyproject.get("project", {}).get("optional-dependencies", {}), **poetry.get("extras", {})}),
        tuple({**pyproject.get("dependency-groups", {}), **poetry.get("group", {})}),
    )


def has_dynamic_extras(pyproject: Mapping[str, Any]) -> bool:
    return "optional-dependencies" in pyproject.get("project", {}).get("dynamic", ())


def matching(names: Iterable[str], wanted: Iterable[str]) -> tuple[str, ...]:
    canonical = set(map(canonicalize_name, wanted))
    return tuple(name for name in names if canonicalize_name(name) in canonical)


def selected(file: Path, wanted: Collection[str]) -> Selection:
    """Raises SettingsError for a name that the file lacks."""
    pyproject = read_toml(file)
    extras, groups = declared(pyproject)
    unknown = [name for name in wanted if not matching((*extras, *groups), [name])]
    if unknown and not has_dynamic_extras(pyproject):
        raise SettingsError(
            f"{file} has no extra or group {', '.join(unknown)}.",
            hint=f"Correct application.requirements. It has: {', '.join((*extras, *groups)) or 'none'}.",
        )
    names = (*wanted, *PRODUCTION)
    return Selection((*matching(extras, names), *unknown), matching(groups, names))


def requirements(pyproject: Mapping[str, Any], selection: Selection) -> Iterator[str]:
    """Yields the lines of the standard tables. A group can include others, and both can name extras."""
    project = pyproject.get("project", {})
    extras, groups = project.get("optional-dependencies", {}), pyproject.get("dependency-groups", {})
    seen = set()

    def lines(table: Mapping[str, Any], names: Iterable[str]) -> Iterator[str]:
        for name in matching(table, names):
            if (id(table), name) in seen:
                continue
            seen.add((id(table), name))
            for entry in table[name]:
                if isinstance(entry, dict):
                    yield from lines(groups, [entry.get("include-group", "")])
                elif matching([split(entry)[0]], [project.get("name", "")]):
                    yield from lines(extras, split(entry)[1])
                else:
                    yield entry

    yield from lines(extras, selection.extras)
    yield from lines(groups, selection.groups)
