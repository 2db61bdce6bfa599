"""Selects the environment that a command works on."""

import os
from collections.abc import Sequence
from pathlib import Path

from bulkhead import __version__
from bulkhead.config import places, project_file, role
from bulkhead.errors import SettingsError
from bulkhead.terminal import streams

PIN = project_file.NAME
WITHOUT = ("new", "inspect", "up", "down")  # commands that need no environment
# Commands that ignore the environment, with the names that they accept for it.
FIXED: dict[str, tuple[str, ...]] = {
    **dict.fromkeys(("new", "app.inspect", "environment.add", "secrets.rekey"), ()),
    **dict.fromkeys(("lab.up", "lab.down"), (places.LAB,)),
}


def choose(name: str | None, commands: Sequence[str]) -> str | None:
    """Sets ANSIBLE_INVENTORY, and returns the environment. Without `name`, an existing value is kept."""
    for command in commands:
        if name is not None and command in FIXED and name not in FIXED[command]:
            hint = f"Run: bulkhead {command} {name}" if command == "secrets.rekey" else "Omit --environment."
            raise SettingsError(f"{command} does not work on the environment {name!r}.", hint=hint)
    if set(commands) <= set(WITHOUT):
        return None
    _require_role(commands)
    project = places.project()
    _require_version(project / PIN)
    os.environ["BULKHEAD_PROJECT"] = str(project)
    default = project_file.default_environment()
    is_preset = bool(os.environ.get("ANSIBLE_INVENTORY"))
    if name is None and not is_preset:
        # `lab.up deploy` must not deploy to production.
        name = default if FIXED.keys().isdisjoint(commands) else None
        name = name or (places.LAB if places.INSTALLED else None)
    if name == places.LAB:
        os.environ.update(places.lab_environment())
    elif name is not None:
        os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory(name)
    is_implied = (name == default and not is_preset) if default else name == places.LAB
    if name and not is_implied and {"new", "environment.add"}.isdisjoint(commands):
        streams.work_on(name)
    return name


def _require_role(commands: Sequence[str]) -> None:
    """The hosts would refuse too, with a less helpful message."""
    name = role.current()
    allowed = role.COMMANDS.get(name, commands)
    if others := [command for command in commands if command not in (*allowed, "help")]:
        raise SettingsError(
            f"A {name} cannot run {others[0]} ({role.VARIABLE} is {name}).",
            hint=f"A {name}'s commands: {', '.join(allowed)}.",
        )


def _require_version(pin: Path) -> None:
    pinned = project_file.read().get("version")
    if pinned not in (None, __version__):
        raise SettingsError(
            f"This project uses Bulkhead {pinned} ({pin}), but this is {__version__}.",
            hint=f"Install Bulkhead {pinned}, or set `version` there once you have read the changelog.",
        )
