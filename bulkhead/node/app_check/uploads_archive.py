"""Writes the files of Django's default storage to standard output, as a tar archive for a preview."""

from __future__ import annotations

import contextlib
import importlib
import os
import posixpath
import tarfile
import time
from collections.abc import Iterator
from typing import Any

from bulkhead.node.app_check import loader


def names(storage: Any, directory: str = "") -> Iterator[str]:
    try:
        directories, files = storage.listdir(directory)
    except FileNotFoundError:  # nothing was uploaded yet
        return
    yield from (posixpath.join(directory, file) for file in files if file)
    for child in directories:
        if child != ".bulkhead-claims":  # of bulkhead_storage.py
            yield from names(storage, posixpath.join(directory, child))


def main(entry: str) -> None:
    output = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # the application may print
    loader.load(entry)
    storage = importlib.import_module("django.core.files.storage").default_storage
    with output, tarfile.open(fileobj=output, mode="w|") as archive:
        for name in names(storage):
            with contextlib.suppress(FileNotFoundError), storage.open(name) as file:  # it was just deleted
                member = tarfile.TarInfo(name)
                member.size, member.mtime = file.size, int(time.time())
                archive.addfile(member, file)
    os._exit(0)  # the application may have started threads
