"""The formats that `db.load` takes. The primary reads them, so the controller needs no PostgreSQL."""

from __future__ import annotations

import codecs
import contextlib
import gzip
import io
import re
import secrets
import tarfile
import zlib
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import IO, cast

from bulkhead.cluster.relay import End
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.restore import plain_dump
from bulkhead.operations.commands.restore.fill_hosts import TargetEnvironment

MAGIC = b"PGDMP"
CHUNK_BYTES = 2**16
# Providers add these to every database. They have no data of the application.
PROVIDERS_EXTENSIONS = ("plpgsql", "pg_stat_statements")
_EXTENSION = re.compile(r'^CREATE EXTENSION IF NOT EXISTS "?(.+?)"? WITH SCHEMA "?(.+?)"?;$', re.MULTILINE)
_ENTRY = re.compile(r"^(\d+); \d+ \d+ (.*)", re.MULTILINE)
# Only a superuser could restore these.
_PRIVILEGED = ("EVENT TRIGGER ", "COMMENT - EVENT TRIGGER ", "COMMENT - EXTENSION ")
_TOC = "toc.dat"
_GZIP = b"\x1f\x8b"
_VERSION = re.compile(r"Dumped (?:from database|by pg_dump) version:? (\d+)")
_DUMP_AGAIN = "Create one with: pg_dump --format=custom --file=FILE"
_UNPACK = "Unpack it first."
# By the start of the file.
_OTHERS = {
    rb"SQLite format 3": ("an SQLite database", "See docs/move.md, From SQLite."),
    rb"(?s).{0,200}-- (MySQL|MariaDB) dump": (
        "a dump of MySQL",
        "Move its rows as in docs/move.md, From SQLite.",
    ),
    rb"(?s).{0,200}-- PostgreSQL database cluster dump": ("the output of pg_dumpall", _DUMP_AGAIN),
    rb"\xff\xfe|\xfe\xff": ("in UTF-16, as PowerShell's > writes it", _DUMP_AGAIN),
    rb"PK\x03\x04|BZh|\xfd7zXZ|\x28\xb5\x2f\xfd|\x04\x22\x4d\x18": ("compressed, but not with gzip", _UNPACK),
    rb"(?s).{257}ustar": ("an archive of other files", _UNPACK),
}


@dataclass(frozen=True)
class Contents:
    tables: int  # with data
    extensions: dict[str, str]  # with their schemas
    version: int  # of the server or of pg_dump, whichever is newer
    listing: str = ""  # of pg_restore


class Archive:
    """pg_dump's custom or tar format. The other formats extend this."""

    expansion = 5  # an estimate for compression and indexes, so the load also watches the disks

    def __init__(self, path: Path) -> None:
        self.path = path
        self.size = path.stat().st_size

    def verify(self) -> None:
        """Raises SettingsError for damage that shows without PostgreSQL."""
        with _opened(self.path) as file:
            while isinstance(file, gzip.GzipFile) and file.read(2**20):
                pass

    def inspect(self, target: TargetEnvironment) -> Contents:
        listing, schema = (self._read(target, options) for options in ("--list", "--schema-only --file=-"))
        return Contents(listing.count(" TABLE DATA "), _extensions_in(schema), _version(listing), listing)

    def _read(self, target: TargetEnvironment, options: str) -> str:
        with _opened(self.path) as file:
            return target.read_dump(file, options)

    def reader(self, target: TargetEnvironment, contents: Contents, schemas: Collection[str]) -> End:
        """The command that loads what `run` writes. `schemas`: those that exist already."""
        return target.load_entries(restorable(contents.listing, schemas))

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        """As the writer of a relay."""
        with _opened(self.path) as file:
            while chunk := file.read(CHUNK_BYTES):
                receive(chunk)


class _Plain(Archive):
    _contents: Contents
    _schemas: Collection[str] = ()

    def verify(self) -> None:
        tables, extensions = set(), []
        for statement in (part.text for part in self._parts() if part.is_statement):
            if table := re.match(rb"(?:COPY|INSERT INTO) (\S+)", statement):
                tables.add(table[1])
            elif statement.startswith(b"CREATE EXTENSION "):
                extensions.append(statement.decode(errors="replace").strip())
        with _opened(self.path) as file:
            version = _version(file.read(4096).decode(errors="replace"))
            self.expansion = self.expansion if isinstance(file, gzip.GzipFile) else 2
        self._contents = Contents(len(tables), _extensions_in("\n".join(extensions)), version)

    def _parts(self) -> Iterator[plain_dump.Part]:
        with _opened(self.path) as file:
            if file.read(len(codecs.BOM_UTF8)) != codecs.BOM_UTF8:
                file.seek(0)
            yield from plain_dump.parts(file, str(self.path))

    def inspect(self, target: TargetEnvironment) -> Contents:  # noqa: ARG002 - no host is needed
        return self._contents

    def reader(self, target: TargetEnvironment, contents: Contents, schemas: Collection[str]) -> End:  # noqa: ARG002
        self._schemas = ("public", *schemas)
        return target.load_sql()

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        # The dump cannot know this key, so it cannot leave psql's restricted mode.
        chunk = bytearray(f"\\restrict {secrets.token_hex(32)}\n".encode())
        for text in plain_dump.loadable(self._parts(), self._schemas, PROVIDERS_EXTENSIONS):
            chunk += text
            if len(chunk) >= CHUNK_BYTES:
                receive(bytes(chunk))
                chunk.clear()
        receive(bytes(chunk))


class _Directory(Archive):
    _entries = b""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._files = sorted(file for file in path.iterdir() if file.is_file())
        self.size = sum(file.stat().st_size for file in self._files)

    def verify(self) -> None:
        for file in self._files:
            with _opened(file):
                pass

    def _read(self, target: TargetEnvironment, options: str) -> str:
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
            tar.add(self.path / _TOC, _TOC)
        archive.seek(0)
        return target.read_dump(archive, options, is_directory=True)

    def reader(self, target: TargetEnvironment, contents: Contents, schemas: Collection[str]) -> End:
        self._entries = "".join(f"{id}\n" for id in restorable(contents.listing, schemas)).encode()
        return target.load_directory()

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        sink = cast(IO[bytes], SimpleNamespace(write=receive))
        with tarfile.open(fileobj=sink, mode="w|", bufsize=CHUNK_BYTES, dereference=True) as tar:
            for file in self._files:
                tar.add(file, file.name)
            (entry := tarfile.TarInfo("entries")).size = len(self._entries)
            tar.addfile(entry, io.BytesIO(self._entries))


def of_path(path: Path) -> Archive:
    """Raises SettingsError unless it is a complete dump in a known format."""
    dump = _directory(path) if path.is_dir() else _file(path)
    dump.verify()
    return dump


def _directory(path: Path) -> Archive:
    if not (path / _TOC).is_file():
        inner = sorted([*path.glob(f"*/{_TOC}"), *path.glob(f"*/*/{_TOC}")])
        hint = f"Name {inner[0].parent} instead." if inner else _DUMP_AGAIN
        raise SettingsError(f"{path} has no {_TOC}, so it is not a dump in directory format.", hint=hint)
    return _Directory(path)


def _file(path: Path) -> Archive:
    with _opened(path) as file:
        start = file.read(4096)
    if start.startswith(MAGIC) or re.match(rb"(?s)toc\.dat\0.{249}ustar", start):
        return Archive(path)
    if re.search(rb"(?m)^-- PostgreSQL database dump\s*$", start) and b"cluster dump" not in start:
        return _Plain(path)
    known = (problem for pattern, problem in _OTHERS.items() if re.match(pattern, start))
    kind, hint = next(known, ("not the output of pg_dump", _DUMP_AGAIN))
    raise SettingsError(f"{path} is {kind}.", hint=hint)


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[IO[bytes]]:
    """Unpacks gzip."""
    try:
        with path.open("rb") as file:
            is_packed = file.read(len(_GZIP)) == _GZIP
            file.seek(0)
            yield cast(IO[bytes], gzip.GzipFile(fileobj=file)) if is_packed else file
    except (OSError, EOFError, zlib.error) as error:
        reason = str(getattr(error, "strerror", None) or error).rstrip(".")
        raise SettingsError(f"Cannot read {path}: {reason}.", hint="Name a complete dump file.") from None


def _version(header: str) -> int:
    return max(map(int, _VERSION.findall(header)), default=0)


def _extensions_in(schema_sql: str) -> dict[str, str]:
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
