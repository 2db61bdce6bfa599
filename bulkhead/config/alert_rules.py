"""Combines Bulkhead's alerting rules with the operator's (docs/monitoring.md)."""

from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Any

import yaml

from bulkhead.config.file_limits import FAST_LOADER, require_shallow, require_small
from bulkhead.config.places import FILES, project
from bulkhead.errors import SettingsError

BUILT_IN = FILES / "roles/monitor/files/rules"

Group = dict[str, Any]


class RuleFileError(ValueError):
    """The message names the file and the problem."""


def built_in_groups(without: Collection[str] = ()) -> list[Group]:
    """Bulkhead's groups of rules, without the alerts of these names."""
    return [
        {**group, "rules": [rule for rule in group["rules"] if rule.get("alert") not in without]}
        for file in sorted(BUILT_IN.glob("*.yml"))
        for group in _read(file, file.name)
    ]


def custom_groups(files: Iterable[str]) -> list[Group]:
    """The groups in the operator's files, whose paths are relative to the project."""
    groups: dict[str, Group] = {}
    for file in files:
        for group in _read(project() / file, file):
            if groups.setdefault(group["name"], group) is not group:
                raise RuleFileError(f"{file} repeats the group name {group['name']!r}")
    return list(groups.values())


def alert_names(groups: Iterable[Group]) -> set[str]:
    return {str(rule["alert"]) for group in groups for rule in group["rules"] if "alert" in rule}


def _read(path: Path, name: str) -> list[Group]:
    """Checks only the structure. promtool checks the rules on the monitors."""
    try:
        require_small(path)
        text = path.read_text(encoding="utf-8")
        require_shallow(text, path)
        data = yaml.load(text, Loader=FAST_LOADER)  # noqa: S506 - a SafeLoader
    except SettingsError as error:
        raise RuleFileError(error.message.rstrip(".")) from None
    except OSError as error:
        raise RuleFileError(f"cannot read {name}: {error.strerror}") from None
    except (yaml.YAMLError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)
        place = f"{name}, line {mark.line + 1}," if mark else name
        raise RuleFileError(f"{place} is not valid YAML") from None
    groups = data.get("groups") if isinstance(data, dict) else None
    if not isinstance(groups, list) or not all(map(_is_group, groups)):
        raise RuleFileError(f"{name} must have a list `groups`, each with a `name` and a list `rules`")
    return groups


def _is_group(group: Any) -> bool:
    return (
        isinstance(group, dict)
        and isinstance(group.get("name"), str)
        and isinstance(group.get("rules"), list)
        and all(isinstance(rule, dict) for rule in group["rules"])
    )
