"""Additional checks for a draft of a release, which lacks the output of its front ends and build commands."""

from __future__ import annotations

import importlib
import os
import re
import sys
from collections.abc import Iterator, Sequence
from typing import Any

from bulkhead.node.app_check.model import Finding

IS_DRAFT = "BULKHEAD_DRAFT"  # a variable
UNBUILT = "unbuilt"
_OUTPUT = re.compile(r"(?!.*staticfiles\.json$)(.*\.(json|m?js|css|html)|(.*/)?(dist|build|bundles)(/.*)?)")


class Lookups:
    """Records the files that the application looks for, if a front end might create them."""

    def __init__(self) -> None:
        self._paths: set[str] = set()

    def record(self) -> None:
        root, stat = os.getcwd() + os.sep, os.stat

        def note(path: object) -> None:
            if isinstance(path, str | os.PathLike):
                full = os.path.abspath(os.fsdecode(path))
                if full.startswith(root) and _OUTPUT.fullmatch(full.removeprefix(root)):
                    self._paths.add(full)

        def noting_stat(path: Any, **options: Any) -> os.stat_result:
            note(path)
            return stat(path, **options)

        os.stat = noting_stat  # it has no audit event
        sys.addaudithook(lambda event, arguments: note(arguments[0]) if event == "open" else None)

    def findings(self) -> list[Finding]:
        missing = [os.path.relpath(path) for path in sorted(self._paths) if not os.path.exists(path)]
        return [Finding(UNBUILT, "", f"{path} does not exist yet") for path in missing]


def missing_modules(settings: Any, errors: Sequence[Exception]) -> Iterator[Finding]:
    """`errors`: of the entry point. Its others, and those of the URLs, may only need files or tables."""
    if not errors:
        try:
            importlib.import_module(settings.ROOT_URLCONF)
        except Exception as error:
            errors = [error]
    for failure in errors:
        if isinstance(failure, ModuleNotFoundError):
            fix = "Add the package that has it to the application's requirements."
            yield Finding("load", "", f"the application does not load: {failure}", fix, is_certain=True)
