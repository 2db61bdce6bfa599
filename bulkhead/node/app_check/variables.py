"""Records the environment variables that the project's code reads while it loads."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping
from types import FrameType
from typing import Any

from bulkhead.node.app_check.basic import source_files
from bulkhead.node.app_check.model import Finding

_ASSIGNMENT = re.compile(r"^[ \t]*(?:export +)?([A-Za-z_]\w*)[ \t]*=", re.MULTILINE)
DEVELOPMENT = re.compile(r"dev|devel|develop|development|local|debug|test|testing|sandbox", re.IGNORECASE)
SWITCH = re.compile(r"(.*_)?(DEBUG|DEV|DEVELOPMENT|LOCAL|TESTING)(_MODE)?")
STAGE = re.compile(r"(.*_)?(ENV|ENVIRONMENT|STAGE|MODE|PROFILE|CONFIGURATION|DEPLOYMENT)(_NAME|_TYPE)?")
# Modules through which a project reads its own variables. Any other library reads those of the library.
READERS = re.compile(r"os|_?collections.*|environ.*|decouple|configurations.*|dj_\w+_url|envparse|getenv.*")
OPTIONAL = re.compile("DJANGO_SETTINGS_MODULE|DATABASE_POOLING|UPLOADS_.*|MEDIA_ROOT")  # Bulkhead's own


class Reads:
    def __init__(self) -> None:
        self.names: set[str] = set()
        self._defaults: dict[str, object] = {}  # of those that are not set

    def record(self) -> None:
        """`get`, `getenv` and `in` all end in this method."""
        environ: Any = type(os.environ)
        original, root = environ.__getitem__, os.getcwd() + os.sep

        def read(mapping: Any, name: str) -> Any:
            frame: FrameType | None = sys._getframe(1)
            defaults = []
            while frame and READERS.fullmatch(frame.f_globals.get("__name__", "")):
                defaults.append(frame.f_locals.get("default"))
                frame = frame.f_back
            if not frame or not os.path.abspath(frame.f_globals.get("__file__") or "/").startswith(root):
                return original(mapping, name)
            defaults.append(frame.f_locals.get("default"))  # of the project's own helper
            self.names.add(name)
            try:
                return original(mapping, name)
            except KeyError:
                plain = (default for default in defaults if type(default) in (str, bool, int, float, list))
                self._defaults.setdefault(name, next(plain, None))
                raise

        environ.__getitem__ = read

    def findings(self) -> Iterator[Finding]:
        for name, default in sorted(self._defaults.items()):
            if STAGE.fullmatch(name) and DEVELOPMENT.fullmatch(str(default)):
                value = "production"
            elif SWITCH.fullmatch(name) and str(default).lower() in ("true", "1", "yes", "on"):
                value = '"False"'
            else:
                if default in (None, "", []) and name not in os.environ and not OPTIONAL.fullmatch(name):
                    yield Finding("empty", name, name)
                continue
            message = f"the variable {name} is not set, and its default selects development"
            yield Finding("unset", name, message, f"In application.environment: {name}: {value}")


def is_env_file(name: str) -> bool:
    is_example = re.search("example|sample|template|dist", name, re.IGNORECASE)
    return bool(re.fullmatch(r"\.env([._-][\w.-]+)?|.+\.env", name)) and not is_example


def from_env_files(given: Mapping[str, str], read: Collection[str]) -> Iterator[Finding]:
    """`given`: the environment before the application loaded. `read`: the variables that it looked up."""
    for file in sorted(file for file in source_files() if is_env_file(file.name)):
        text = file.read_text("utf-8-sig", errors="replace")
        names = sorted(set(_ASSIGNMENT.findall(text)))
        loaded = [
            name for name in names if os.getenv(name) != given.get(name) and os.getenv(name, "") in text
        ]
        if file.name == ".env" and "decouple" in sys.modules:  # it does not change the environment
            loaded += [name for name in names if name in read and name not in os.environ]
        for name in loaded:
            if name in given:
                fix = "Remove it from the file."
                yield Finding("env_file", name, f"{file} in the source overrides the cluster's {name}", fix)
            else:
                fix = f"If that is not its value for production, set {name} in the description."
                yield Finding("env_file", name, f"{name} comes from {file} in the source", fix)
