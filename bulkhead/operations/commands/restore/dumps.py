"""The formats that `db.load` takes. The primary reads them, so the controller needs no PostgreSQL."""

import codecs
import contextlib
import gzip
import io
import re
import secrets
import tarfile
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import IO, cast

from bulkhead.cluster.relay import End
from bulkhead.errors import SettingsError
from bulkhead.operations.commands.restore import plain_dump, statements
from bulkhead.operations.commands.restore.fill_hosts import TargetEnvironment
from bulkhead.operations.commands.restore.plain_dump import Part

MAGIC = b"PGDMP"
CHUNK_BYTES = 2**16
# An entry of `pg_restore --list --verbose`, and those that it depends on.
_ENTRY = re.compile(r"^(\d+); \d+ \d+ (.*)(?:\n;\tdepends on: (.*))?", re.MULTILINE)
_DATA = ("TABLE DATA ", "SEQUENCE SET ")
# With the database's settings, and the id of each entry.
_SCHEMA = "--create --verbose --section=pre-data --section=post-data --file=-"
# The last block of data ends with a length of 0, and a tar archive with zeros. pg_restore ignores later text.
_ARCHIVE_END = re.compile(rb"\0{5}[\t\r\n -~]*\Z")
_TOC = "toc.dat"
_GZIP = b"\x1f\x8b"
_VERSION = re.compile(r"Dumped (?:from database|by pg_dump) version:? (\d+)")
_DUMP_AGAIN = "Create one with: pg_dump --format=custom --file=FILE"
_COPY_AGAIN = "Create or copy the dump again."
_UNPACK = "Unpack it first."
# By the start of the file.
_OTHERS = {
    rb"\xef\xbb\xbfPGDMP": ("damaged: it was saved as text, as PowerShell's Out-File does", _DUMP_AGAIN),
    rb"(?s)(?!.{257}ustar).+PGDMP\x01": ("damaged: line 1 is not part of the dump", plain_dump.OTHER_OUTPUT),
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
    definitions: Sequence[Part]  # its statements, in their form without rows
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
            start = end = file.read(CHUNK_BYTES)
            if not isinstance(file, gzip.GzipFile):
                file.seek(max(len(start), self.size - CHUNK_BYTES))
            while chunk := file.read(2**20):
                end = (end + chunk)[-CHUNK_BYTES:]
        if 0 < start.count(b"\n") == start.count(b"\r\n"):
            message = f"{self.path} is damaged: each LF in it was turned into CRLF."
            raise SettingsError(message, hint=plain_dump.OTHER_OUTPUT)
        if not _ARCHIVE_END.search(end[-4096:]):
            raise SettingsError(f"{self.path} is cut off.", hint=_COPY_AGAIN)

    def inspect(self, target: TargetEnvironment) -> Contents:
        listing = self._read(target, "--list --verbose").decode(errors="replace")
        parts = plain_dump.parts(io.BytesIO(self._read(target, _SCHEMA)), f"The schema in {self.path}")
        tables = sum(entry.startswith(_DATA[0]) for _, entry, _ in _ENTRY.findall(listing))
        return Contents(tables, _definitions(parts), _version(listing), listing)

    def _read(self, target: TargetEnvironment, options: str) -> bytes:
        with _opened(self.path) as file:
            return target.read_dump(file, options)

    def reader(self, target: TargetEnvironment, contents: Contents, omitted: Collection[bytes]) -> End:
        """The command that loads what `run` writes, except for the `omitted` definitions and their data."""
        return target.load_entries(_restorable(contents, omitted))

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        """As the writer of a relay."""
        with _opened(self.path) as file:
            while chunk := file.read(CHUNK_BYTES):
                receive(chunk)


class _Plain(Archive):
    _contents: Contents
    _omitted: Collection[bytes] = ()

    def verify(self) -> None:
        definitions = _definitions(self._parts())
        tables = {part.text for part in definitions if part.text.startswith(b"TABLE ")}
        with _opened(self.path) as file:
            version = _version(file.read(4096).decode(errors="replace"))
            self.expansion = self.expansion if isinstance(file, gzip.GzipFile) else 2
        self._contents = Contents(len(tables), definitions, version)

    def _parts(self) -> Iterator[Part]:
        with _opened(self.path) as file:
            if file.read(len(codecs.BOM_UTF8)) != codecs.BOM_UTF8:
                file.seek(0)
            yield from plain_dump.parts(file, str(self.path))

    def inspect(self, target: TargetEnvironment) -> Contents:  # noqa: ARG002 - no host is needed
        return self._contents

    def reader(self, target: TargetEnvironment, contents: Contents, omitted: Collection[bytes]) -> End:  # noqa: ARG002
        self._omitted = omitted
        return target.load_sql()

    def run(self, receive: Callable[[bytes], object], _input: str | IO[bytes]) -> None:
        # The dump cannot know this key, so it cannot leave psql's restricted mode.
        chunk = bytearray(f"\\restrict {secrets.token_hex(32)}\n".encode())
        is_kept = False
        for part in self._parts():
            if part.is_statement:
                is_ignored = statements.IGNORED.match(part.text)
                is_kept = not is_ignored and statements.without_rows(part.text) not in self._omitted
            if is_kept:
                chunk += part.text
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
            with _opened(file) as stream:
                while isinstance(stream, gzip.GzipFile) and stream.read(2**20):
                    pass

    def inspect(self, target: TargetEnvironment) -> Contents:
        contents = super().inspect(target)
        present = {file.name.partition(".")[0] for file in self._files}
        for id, entry, _ in _ENTRY.findall(contents.listing):
            if entry.startswith(_DATA[0]) and id not in present:
                raise SettingsError(f"{self.path} lacks the file {id}.dat ({entry}).", hint=_COPY_AGAIN)
        return contents

    def _read(self, target: TargetEnvironment, options: str) -> bytes:
        archive = io.BytesIO()
        with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
            tar.add(self.path / _TOC, _TOC)
        archive.seek(0)
        return target.read_dump(archive, options, is_directory=True)

    def reader(self, target: TargetEnvironment, contents: Contents, omitted: Collection[bytes]) -> End:
        self._entries = "".join(f"{id}\n" for id in _restorable(contents, omitted)).encode()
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


def _definitions(parts: Iterable[Part]) -> list[Part]:
    definitions: list[Part] = []
    for part in parts:
        if part.is_statement and not statements.IGNORED.match(part.text):
            text = statements.without_rows(part.text)
            if text and (part.entry or not definitions or text != definitions[-1].text):  # as with --inserts
                definitions.append(replace(part, text=text))
    return definitions


def _restorable(contents: Contents, omitted: Collection[bytes]) -> list[str]:
    """The ids of the archive's entries to restore."""
    excluded = {part.entry for part in contents.definitions if part.text in omitted}
    return [
        id
        for id, entry, needs in _ENTRY.findall(contents.listing)
        if id not in excluded and not (entry.startswith(_DATA) and excluded.intersection(needs.split()))
    ]
