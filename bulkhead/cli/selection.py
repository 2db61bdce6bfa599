"""The released interface to `--app`. Bulkhead's commands use _selection.py."""

from __future__ import annotations

from typing import TYPE_CHECKING

from invoke.collection import Collection

from bulkhead.cli._selection import all_or_one, one
from bulkhead.terminal import released

if TYPE_CHECKING:
    from bulkhead.config.inventory import Inventory


def add_app_options(namespace: Collection) -> None:
    """Has nothing to do, because commands declare the option."""


def select(command: str, name: str | None, inventory: Inventory) -> Inventory:
    selected = (one if command in released.OF_ONE_APPLICATION else all_or_one)(name)(inventory)
    released.work_on_application(selected.command_line.application)
    return selected
