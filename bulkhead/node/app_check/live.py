"""Prints the settings of a live release that would have another value in a new build, as JSON.

It prints pairs of a name and the file that it comes from, and never a value.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import re
import sys
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from bulkhead.node.app_check import loader

STORAGE = "STORAGES.default"
ASSIGNMENT = re.compile(r"^[ \t]*(?:export +)?([A-Za-z_]\w*)[ \t]*=[ \t]*(.*)", re.MULTILINE)


def from_files(
    names: Collection[str], given: Mapping[str, str], settings: Mapping[str, object]
) -> Iterator[list[str]]:
    """`given`: the environment before the application loaded."""
    for file in sorted(file for file in Path().rglob("*.env*") if file.is_file()):
        text = file.read_text("utf-8-sig", errors="replace")
        for name, quoted in ASSIGNMENT.findall(text):
            value, cluster, now = (
                quoted.partition(" #")[0].strip().strip("'\""),
                given.get(name),
                os.getenv(name),
            )
            is_in_environment = now != cluster and ((now or "") in text or "$" in value or "\\" in value)
            # Some loaders leave the environment as it is.
            is_in_settings = settings.get(name) == value != cluster
            is_from_decouple = cluster is None and file.name == ".env" and "decouple" in sys.modules
            if name in names and (is_in_environment or is_in_settings or is_from_decouple):
                yield [name, str(file)]


def changes(entry: str, names: Collection[str]) -> list[list[str]]:
    """`names`: the variables that a build removes from .env files."""
    given, texts, storage = loader.GIVEN, {}, ""
    with contextlib.suppress(Exception):  # the description's entry point may be new
        loader.load(entry)
    with contextlib.suppress(Exception):  # not every application uses Django
        settings = importlib.import_module("django.conf").settings
        storage = getattr(settings, "STORAGES", {}).get("default", {}).get("BACKEND", "")
        if sys.modules["django"].VERSION < (5, 1):
            storage = settings.DEFAULT_FILE_STORAGE
        texts = {name: value for name, value in loader.values_of(settings).items() if type(value) is str}
    is_replaced = "UPLOADS_S3_OPTIONS" in given and re.fullmatch(r"django\..*\.FileSystemStorage", storage)
    return [*from_files(names, given, texts), *([[STORAGE, ""]] if is_replaced else [])]


def main(entry: str, names: Collection[str]) -> None:
    loader.print_and_exit(lambda: changes(entry, names))
