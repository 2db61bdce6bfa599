"""Adds the option `--app` to the commands that concern an application."""

from __future__ import annotations

import functools
import inspect
from typing import TYPE_CHECKING, Any

from invoke.collection import Collection

from bulkhead.terminal import screen

if TYPE_CHECKING:
    from bulkhead.config.inventory import Inventory


def add_app_options(namespace: Collection) -> None:
    for command in (*screen.OF_ONE_APPLICATION, *screen.OF_ANY_APPLICATION):
        _add_option(namespace[command], command)


def _add_option(task: Any, command: str) -> None:
    body = task.body

    @functools.wraps(body)
    def run(*arguments: Any, app: str | None = None, **options: Any) -> None:
        from bulkhead.config.inventory import SELECT

        token = SELECT.set(functools.partial(select, command, app))
        try:
            body(*arguments, **options)
        finally:
            SELECT.reset(token)

    signature = inspect.signature(body)
    option = inspect.Parameter("app", inspect.Parameter.KEYWORD_ONLY, default=None)
    vars(run)["__signature__"] = signature.replace(parameters=[*signature.parameters.values(), option])
    task.body, task.short_flags = run, {**task.short_flags, "app": ()}
    is_needed = command in screen.OF_ONE_APPLICATION
    task.help["app"] = f"{'The' if is_needed else 'Only this'} application, if the cluster has several."


def select(command: str, name: str | None, inventory: Inventory) -> Inventory:
    if name is None and inventory.has_several and command in screen.OF_ONE_APPLICATION:
        raise inventory.ambiguous(f"Add --app NAME to {command}.")
    selected = inventory.for_application(name) if name else inventory
    screen.work_on_application(name if name and inventory.has_several else "")
    return selected
