"""The parts of a description that a deploy applies, and those that need a converge.

They take the plain description, because loading the models would slow down `bulkhead status`.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from bulkhead.config.command_line import CommandLine
from bulkhead.config.description.derived_settings import FIXED, PROVIDED

Settings = dict[str, dict[str, str]]  # `values`, `secrets` and `aliases`, each by name

DEPLOYED_FIELDS = {
    *("source", "ref", "directory", "overlay", "requirements", "python", "frontends", "build", "after"),
    *("environment", "secrets", "supplied_secrets", "aliases", "checks"),
}


def own_settings(
    application: Mapping[str, Any], environment: Mapping[str, Any], secrets: Mapping[str, Any]
) -> Settings:
    """`environment` and `secrets` are the variables application_environment and application_secrets."""
    fixed = {*FIXED, *(["MEDIA_ROOT"] if application.get("media") else [])}
    fixed |= {"QUEUES"} if application.get("queues") else set()
    parts = {
        "values": {**(application.get("environment") or {}), **environment},
        "secrets": {name: secrets[name] for name in application.get("secrets") or () if name in secrets},
        "aliases": application.get("aliases") or {},
    }
    return {
        kind: {str(name): str(value) for name, value in part.items() if name not in fixed}
        for kind, part in parts.items()
    }


def unset_settings(application: Mapping[str, Any], overrides: Iterable[Any]) -> list[str]:
    """The names in `environment` that have no value on some host. `overrides`: each host's
    application_environment."""
    described = application.get("environment")
    if not isinstance(described, Mapping):
        return []
    hosts = [values if isinstance(values, Mapping) else {} for values in overrides] or [{}]
    required = (str(name) for name, value in described.items() if value is None)
    return [name for name in required if not all(name in values for values in hosts)]


def unset_hint(names: Sequence[str], command_line: CommandLine) -> str:
    importing, setting = (
        command_line("settings.import", "FILE"),
        command_line("settings.set", f"{names[0]}=VALUE"),
    )
    return f"Run `{importing}`, or `{setting}`."


def with_values(settings: Settings, changes: Mapping[str, str | None]) -> Settings:
    """The settings with these plain values instead of their own. None removes one."""
    if not changes:
        return settings
    values = {**settings["values"], **changes}
    return {**settings, "values": {name: value for name, value in values.items() if value is not None}}


def converged_fields(application: Mapping[str, Any]) -> dict[str, str]:
    """A digest of each field that only a converge applies."""
    fields = {name: value for name, value in application.items() if name not in DEPLOYED_FIELDS}
    # Only a converge can give such a name Bulkhead's value again.
    for name in ("environment", "secrets", "aliases"):
        if replaced := sorted(PROVIDED.intersection(application.get(name) or ())):
            fields[name] = replaced
    return {
        str(name): hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:12]
        for name, value in fields.items()
    }


def differing(first: Mapping[str, str], second: Mapping[str, str]) -> list[str]:
    """The names whose digests differ, or that only one side has."""
    return sorted(name for name in {*first, *second} if first.get(name) != second.get(name))
