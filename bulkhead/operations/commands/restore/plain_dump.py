"""Reads the SQL of `pg_dump --format=plain`, and leaves out what pg_restore's options would.

This is no security boundary. The statements run without privileges, in a psql that refuses its own commands.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from bulkhead.errors import SettingsError

_OPENING = re.compile(rb"""(?<![\w$])(?:[eE]'|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$)|--|/\*|['";\\]""")
_COPY = re.compile(rb"COPY .* FROM stdin;\s*", re.DOTALL)
# psql's commands that pg_dump writes.
_HARMLESS = re.compile(rb"\\(?:(?:un)?restrict|connect|encoding) [^`\\\n]*\n?")
_OMITTED = re.compile(
    rb"""ALTER (?:[^'"]|"[^"]*")*\sOWNER TO (?:"[^"]*"|\S)+;\s*$"""
    rb"|(?:GRANT|REVOKE|ALTER DEFAULT PRIVILEGES|SECURITY LABEL|(?:RE)?SET SESSION AUTHORIZATION) "
    rb"|RESET SESSION AUTHORIZATION;|SET default_tablespace |COMMENT ON EXTENSION "
    rb"|(?:CREATE|ALTER|COMMENT ON) (?:EVENT TRIGGER|PUBLICATION|SUBSCRIPTION|DATABASE) "
    rb'|[A-Z ]+ (?:"?\w+"? ON )?"?_heroku"?[.;]'
    rb"""|SELECT pg_catalog\.setval\('"?_heroku"?\."""
)
# Those of --clean, which precede the first object.
_CLEANING = re.compile(rb"DROP |ALTER .* DROP ")
_CREATED = re.compile(rb'CREATE (SCHEMA|EXTENSION)(?: IF NOT EXISTS)? "?(.+?)"?(?: WITH .*)?;\s*')
_END = b"-- PostgreSQL database dump complete"


@dataclass(frozen=True)
class Part:
    text: bytes
    is_statement: bool = True  # or else a line of the last statement's rows


def parts(lines: Iterable[bytes], name: str) -> Iterator[Part]:
    """Raises SettingsError for a command of psql, and for a file that is cut off."""
    numbered = enumerate(lines, 1)
    is_complete = False
    for number, line in numbered:
        if line.startswith(_END):
            is_complete = True
        elif line.strip() and not line.startswith(b"--") and not _HARMLESS.fullmatch(line):
            is_complete = False
            statement = _statement(itertools.chain([(number, line)], numbered), name)
            yield Part(statement)
            for _, row in numbered if _COPY.fullmatch(statement) else ():
                yield Part(row, is_statement=False)
                if row.rstrip(b"\r\n") == b"\\.":
                    break
    if not is_complete:
        raise SettingsError(
            f"{name} does not end with pg_dump's last comment, so it may be cut off.",
            hint="Create or copy the dump again. If you have edited it, keep that comment at its end.",
        )


def _statement(numbered: Iterator[tuple[int, bytes]], name: str) -> bytes:
    """The lines up to one that ends with a semicolon outside of quotes."""
    lines = []
    closing: re.Pattern[bytes] | None = None
    for number, line in numbered:
        lines.append(line)
        position, is_finished = 0, False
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
                is_finished = not line[position:].strip()
            else:
                closing = _closing(token)
        if is_finished and not closing:
            break
    return b"".join(lines)


def _closing(opening: bytes) -> re.Pattern[bytes]:
    if opening.lower() == b"e'":
        return re.compile(rb"(?:[^'\\]|\\.|'')*+'", re.DOTALL)
    return re.compile(b".*?" + re.escape(b"*/" if opening == b"/*" else opening))


def loadable(
    all_parts: Iterable[Part], schemas: Collection[str], extensions: Collection[str]
) -> Iterator[bytes]:
    """What a role without privileges must run. It creates none of these schemas and extensions."""
    existing = {b"SCHEMA": schemas, b"EXTENSION": extensions}
    has_objects = is_kept = False
    for part in all_parts:
        if part.is_statement:
            created = _CREATED.fullmatch(part.text)
            is_kept = not (
                _OMITTED.match(part.text)
                or (not has_objects and _CLEANING.match(part.text))
                or (created and created[2].decode(errors="replace") in existing[created[1]])
            )
            has_objects = has_objects or (is_kept and part.text.startswith(b"CREATE "))
        if is_kept:
            yield part.text
