"""What to restore from a dump that another server wrote."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from bulkhead.errors import SettingsError

MAGIC = b"PGDMP"
CHUNK_BYTES = 2**16
# Providers add these to every database. They have no data of the application.
PROVIDERS_EXTENSIONS = ("plpgsql", "pg_stat_statements")
_EXTENSION = re.compile(r'^CREATE EXTENSION IF NOT EXISTS "?(.+?)"? WITH SCHEMA "?(.+?)"?;$', re.MULTILINE)
_ENTRY = re.compile(r"^(\d+); \d+ \d+ (.*)", re.MULTILINE)
# Only a superuser could restore these.
_PRIVILEGED = ("EVENT TRIGGER ", "COMMENT - EVENT TRIGGER ", "COMMENT - EXTENSION ")


@dataclass(frozen=True)
class DumpFile:
    """A dump in custom format. Released with 0.4.0, and kept for code that imports it."""

    path: Path

    def check(self) -> None:
        try:
            with self.path.open("rb") as file:
                is_dump = file.seekable() and file.read(len(MAGIC)) == MAGIC
        except OSError as error:
            raise SettingsError(
                f"Cannot read {self.path}: {error.strerror}.", hint="Name a dump file."
            ) from None
        if not is_dump:
            raise SettingsError(
                f"{self.path} is not a file in PostgreSQL's custom format.",
                hint="Unpack it if it is compressed, or create it with: pg_dump --format=custom",
            )

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        """As the writer of a relay."""
        with self.path.open("rb") as file:
            while chunk := file.read(CHUNK_BYTES):
                receive(chunk)


def extensions(schema_sql: str) -> dict[str, str]:
    """The schema of each extension that the application may need."""
    return {
        name: schema for name, schema in _EXTENSION.findall(schema_sql) if name not in PROVIDERS_EXTENSIONS
    }


def restorable(contents: str, existing_schemas: Collection[str]) -> list[str]:
    """The ids of the entries in `pg_restore --list` that a role without privileges must restore."""
    omitted = (
        *_PRIVILEGED,
        *(f"EXTENSION - {name} " for name in PROVIDERS_EXTENSIONS),
        *(f"SCHEMA - {name} " for name in ("public", *existing_schemas)),
    )
    return [number for number, entry in _ENTRY.findall(contents) if not entry.startswith(omitted)]
