"""Splits the SQL of pg_dump or pg_restore into statements and rows.

This is no security boundary. The statements run without privileges, in a psql that refuses its own commands.
"""

import itertools
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from bulkhead.errors import SettingsError

OTHER_OUTPUT = (
    "Create the dump again with pg_dump's --file, or without a terminal (`docker exec` without -t) and "
    "without 2>&1."
)
_OPENING = re.compile(
    rb"""(?<![\w$])(?:[eE]'|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$|BEGIN ATOMIC$)|--|/\*|['";\\()]"""
)
# What pg_dump writes, and what people add to a dump.
_SQL = re.compile(
    rb"\s*(?:\\|--|/\*|(?:ALTER|ANALYZE|BEGIN|CALL|COMMENT|COMMIT|COPY|CREATE|DELETE|DO|DROP|END|GRANT|INSERT"
    rb"|REFRESH|RESET|REVOKE|SECURITY|SELECT|SET|START|TRUNCATE|UPDATE|VACUUM|WITH)\b)",
    re.IGNORECASE,
)
_COPY = re.compile(rb"COPY .* FROM stdin;\s*", re.DOTALL)
# psql's commands that pg_dump writes.
_HARMLESS = re.compile(rb"\\(?:(?:un)?restrict|connect|encoding) [^`\\\n]*\n?")
# Those of --clean, which precede the first object.
_CLEANING = re.compile(rb"DROP |ALTER .* DROP ")
_ENTRY = re.compile(rb"-- TOC entry (\d+) ")
_OWNER = re.compile(rb"-- Name: .*; Owner: ([^;\n]*)")
_END = b"-- PostgreSQL database dump complete"


@dataclass(frozen=True)
class Part:
    text: bytes
    is_statement: bool = True  # or else a line of the last statement's rows
    entry: str = ""  # the id of the archive's entry that starts with this statement
    owner: str = ""  # of the object that it creates


def parts(lines: Iterable[bytes], name: str) -> Iterator[Part]:
    """Raises SettingsError for a command of psql, for other programs' output, and if the file is cut off."""
    numbered = enumerate(_with_line_feeds(lines), 1)
    is_complete = has_objects = False
    entry = owner = ""
    for number, line in numbered:
        if line.startswith(_END):
            is_complete = True
        elif match := _ENTRY.match(line):
            entry = match[1].decode()
        elif match := _OWNER.match(line):
            owner = match[1].decode(errors="replace")
        elif line.strip() and not line.startswith(b"--") and not _HARMLESS.fullmatch(line):
            if not _SQL.match(line):
                start = line.split()[0][:12].decode(errors="replace")  # the rest may have a password
                message = f"{name}, line {number}, is not part of the dump. It starts with {start!r}."
                raise SettingsError(message, hint=f"Remove that line. Or: {OTHER_OUTPUT}")
            is_complete = False
            statement = _statement(itertools.chain([(number, line)], numbered), name)
            has_objects |= statement.startswith(b"CREATE ") and not statement.startswith(b"CREATE DATABASE ")
            if has_objects or not _CLEANING.match(statement):
                yield Part(statement, entry=entry, owner=owner)
            entry = owner = ""
            for _, row in numbered if _COPY.fullmatch(statement) else ():
                yield Part(row, is_statement=False)
                if row.rstrip(b"\r\n") == b"\\.":
                    break
    if not is_complete:
        raise SettingsError(
            f"{name} does not end with pg_dump's last comment, so it may be cut off.",
            hint="Create or copy the dump again. If you have edited it, keep that comment at its end.",
        )


def _with_line_feeds(lines: Iterable[bytes]) -> Iterator[bytes]:
    """A terminal or Windows turns each LF into CRLF, also inside of values. The first line shows that."""
    rest = iter(lines)
    first = next(rest, b"")
    everything = itertools.chain([first], rest)
    return (line.replace(b"\r\n", b"\n") for line in everything) if first.endswith(b"\r\n") else everything


def _statement(numbered: Iterator[tuple[int, bytes]], name: str) -> bytes:
    """The lines up to one that ends with a semicolon outside of quotes, parentheses and function bodies."""
    lines = []
    closing: re.Pattern[bytes] | None = None
    depth, is_in_body = 0, False
    for number, line in numbered:
        lines.append(line)
        position, is_finished = 0, False
        is_in_body = is_in_body and (closing is not None or not line.startswith(b"END;"))
        while match := closing.match(line, position) if closing else _OPENING.search(line, position):
            position, token = match.end(), match[0]
            if closing:
                closing = None
            elif token == b"--":
                break
            elif token == b"\\":
                raise SettingsError(
                    f"{name}, line {number}, has a command of psql, which db.load does not run.",
                    hint="Remove it. Use the output of pg_dump for one database.",
                )
            elif token == b";":
                is_finished = depth <= 0 and not is_in_body and not line[position:].strip()
            elif token in b"()":
                depth += 1 if token == b"(" else -1
            elif token == b"BEGIN ATOMIC":
                is_in_body = True
            else:
                closing = _closing(token)
        if is_finished and not closing:
            break
    return b"".join(lines)


def _closing(opening: bytes) -> re.Pattern[bytes]:
    if opening.lower() == b"e'":
        return re.compile(rb"(?:[^'\\]|\\.|'')*+'", re.DOTALL)
    return re.compile(b".*?" + re.escape(b"*/" if opening == b"/*" else opening))
