"""Installs the hook of node/schema/hook.py if this process imports Django's migration executor."""

from __future__ import annotations

import importlib
import os
import sys
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import module_from_spec
from types import ModuleType
from typing import Any

HERE = os.path.dirname(__file__)
EXECUTOR = "django.db.migrations.executor"


def load(name: str) -> ModuleType:
    """Imports a module of bulkhead.node and leaves no trace, because the application may have that name."""

    def unload() -> dict[str, ModuleType]:
        return {key: sys.modules.pop(key) for key in list(sys.modules) if key.split(".")[0] == "bulkhead"}

    theirs = unload()
    sys.path.insert(0, HERE.rsplit(os.sep, 4)[0])
    try:
        return importlib.import_module(f"bulkhead.node.{name}")
    finally:
        del sys.path[0]
        unload()
        sys.modules.update(theirs)


class ExecutorFinder:
    def find_spec(self, name: str, path: Any, _target: Any = None) -> ModuleSpec | None:
        if name != EXECUTOR:
            return None
        spec: Any = PathFinder.find_spec(name, path)
        execute = spec.loader.exec_module

        def execute_and_hook(module: ModuleType) -> None:
            execute(module)
            load("schema.hook").install(module.MigrationExecutor)

        spec.loader.exec_module = execute_and_hook
        return spec  # type: ignore[no-any-return]


if __name__ == "sitecustomize":
    sys.meta_path.insert(0, ExecutorFinder())
    if EXECUTOR in sys.modules:  # by a .pth file
        load("schema.hook").install(sys.modules[EXECUTOR].MigrationExecutor)
    sys.path[:] = [directory for directory in sys.path if directory != HERE]
    if (hidden := PathFinder.find_spec(__name__)) and hidden.loader:  # the application's, or Debian's
        hidden.loader.exec_module(module_from_spec(hidden))
