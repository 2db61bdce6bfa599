"""Loads a release's WSGI or ASGI module as its servers do, to get Django's real settings.

The release's own Python runs this, in the application's directory.
"""

from __future__ import annotations

import importlib
import json
import os
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

MODULE = "DJANGO_SETTINGS_MODULE"
ROOT = str(Path(__file__).parents[3])
# Read before the application can add a .env file to it.
GIVEN = dict(os.environ)


def program(module: str, *arguments: object, root: str = ROOT) -> str:
    """Python that calls `main` of a module of this package. `root` is the host's directory of programs.

    It unloads the package, because the application may have its own of that name.
    """
    return (
        f"import sys; sys.path.insert(0, {root!r}); "
        f"from bulkhead.node.app_check.{module} import main; "
        f"del sys.path[0], sys.modules['bulkhead']; main(*{arguments!r})"
    )


def load(entry: str, ignored: Callable[[Exception], None] = lambda _error: None) -> Any:
    """Django's settings, or None if the application does not use Django. `ignored` gets a later error."""
    module, _, name = entry.partition(":")
    try:
        getattr(importlib.import_module(module), name)
    except Exception as error:
        # With settings, it may only lack a table that the migrations will create.
        if "django.conf" not in sys.modules or not sys.modules["django.conf"].settings.configured:
            raise
        ignored(error)
    if "django.conf" not in sys.modules:
        return None
    settings = sys.modules["django.conf"].settings
    return settings if settings.configured or (MODULE in os.environ and settings.INSTALLED_APPS) else None


def values_of(settings: Any) -> dict[str, Any]:
    # Not through `settings`, which refuses an empty SECRET_KEY.
    return {name: value for name, value in vars(settings._wrapped).items() if name.isupper()}


def print_and_exit(report: Callable[[], object]) -> None:
    # The application's own output must not mix with the result.
    result = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    code = 1
    try:
        json.dump(report(), result)
        result.flush()
        code = 0
    except BaseException:
        traceback.print_exc()
    sys.stderr.flush()
    os._exit(code)  # the application may have started threads
