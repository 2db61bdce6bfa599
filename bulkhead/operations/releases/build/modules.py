"""Adds Bulkhead's own modules to a source that names them, so that their fixes arrive with a deploy."""

from __future__ import annotations

import hashlib
import posixpath
from collections.abc import Sequence
from dataclasses import replace

from bulkhead.config.places import FILES
from bulkhead.operations.releases.build.source import SourceFile

_STORAGE = FILES / "examples/hello/bulkhead_storage.py"
_CELERY = FILES / "templates/bulkhead_celery.py"
# Each released version of the storage, because projects have copies. The last is the current one.
_STORAGE_DIGESTS = ("b9f41c3024f2fda1", "49422e53dddebfa4")


def completed(files: Sequence[SourceFile], directory: str) -> list[SourceFile]:
    """Returns the files with the current modules, sorted by path. `directory`: the project's."""
    unedited = [file for file in _named(files, _STORAGE.name) if _digest(file.content) in _STORAGE_DIGESTS]
    files = [replace(file, content=_STORAGE.read_bytes()) if file in unedited else file for file in files]
    sources = [file.content for file in files if file.path.endswith(".py")]
    homes = {posixpath.dirname(file.path) for file in _named(files, "bulkhead_settings.py")} or {directory}
    for module in (_STORAGE, _CELERY):
        if not _named(files, module.name) and any(module.stem.encode() in source for source in sources):
            files += [
                SourceFile(posixpath.join(home, module.name), "f", module.read_bytes()) for home in homes
            ]
    return sorted(files, key=lambda file: file.path)


def warnings(files: Sequence[SourceFile]) -> list[str]:
    return [
        f"WARNING: {file.path} was edited, so Bulkhead does not update it. Simultaneous uploads with one "
        "name may overwrite each other. Move your changes to a subclass, and delete the file (docs/files.md)."
        for file in _named(files, _STORAGE.name)
        if file.mode != "l" and _digest(file.content) not in _STORAGE_DIGESTS
    ]


def _named(files: Sequence[SourceFile], name: str) -> list[SourceFile]:
    return [file for file in files if posixpath.basename(file.path) == name]


def _digest(content: bytes) -> str:
    """Ignores what formatters and Git change: white space, and the kind of quotes."""
    return hashlib.sha256(b"".join(content.replace(b"'", b'"').split())).hexdigest()[:16]
