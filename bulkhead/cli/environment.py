"""Selects the environment that a command works on."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from bulkhead import __version__
from bulkhead.config import places, project_file
from bulkhead.errors import SettingsError
from bulkhead.terminal import screen

PIN = project_file.NAME
WITHOUT = ("new", "inspect", "up", "down")  # commands that need no environment
# Commands that ignore the environment, with the names that they accept for it.
FIXED = {"new": (), "app.inspect": (), "lab.up": (places.LAB,), "lab.down": (places.LAB,)}


def choose(name: str | None, commands: Sequence[str]) -> None:
    """Sets ANSIBLE_INVENTORY for the library and Ansible. Without `name`, an existing value is kept."""
    for command in commands:
        if name is not None and command in FIXED and name not in FIXED[command]:
            raise SettingsError(
                f"{command} does not work on the environment {name!r}.", hint="Omit --environment."
            )
    if set(commands) <= set(WITHOUT):
        return
    project = places.project()
    _require_version(project / PIN)
    os.environ["BULKHEAD_PROJECT"] = str(project)
    if name is None and (os.environ.get("ANSIBLE_INVENTORY") or not places.INSTALLED):
        return
    if name in (None, places.LAB):
        os.environ.update(places.lab_environment())
        return
    os.environ["ANSIBLE_INVENTORY"] = places.ansible_inventory(str(name))
    screen.work_on(str(name))


def _require_version(pin: Path) -> None:
    pinned = project_file.read().get("version")
    if pinned not in (None, __version__):
        raise SettingsError(
            f"This project uses Bulkhead {pinned} ({pin}), but this is {__version__}.",
            hint=f"Install Bulkhead {pinned}, or set `version` there once you have read the changelog.",
        )
