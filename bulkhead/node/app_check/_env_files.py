"""Variables that the settings take from a .env file of the source."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping

from bulkhead.node.app_check.model import Finding
from bulkhead.node.release.settings_check import source_files

_ASSIGNMENT = re.compile(r"^[ \t]*(?:export +)?([A-Za-z_]\w*)[ \t]*=", re.MULTILINE)


def is_env_file(name: str) -> bool:
    is_example = re.search("example|sample|template|dist", name, re.IGNORECASE)
    return bool(re.fullmatch(r"\.env([._-][\w.-]+)?|.+\.env", name)) and not is_example


def findings(given: Mapping[str, str], read: Collection[str]) -> Iterator[Finding]:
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
                fix = "Remove it from the file, or set `version: 3` in application.checks."
                yield Finding("env_file", name, f"{file} in the source overrides the cluster's {name}", fix)
            else:
                fix = f"If that is not its value for production, set {name} in the description."
                yield Finding("env_file", name, f"{name} comes from {file} in the source", fix)
