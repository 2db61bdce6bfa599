"""What the statements of a dump mean, in whichever format they came."""

import re
from collections.abc import Iterable
from typing import NamedTuple

NAME = r'(?:"(?:[^"]|"")*"|[^\s".,;()]+)'
_QUALIFIED = rf"{NAME}(?:\.{NAME})?"
# The cluster has its own roles, and gathers its own statistics.
IGNORED = re.compile(
    rb"""ALTER (?:[^'"]|"[^"]*")*\sOWNER TO (?:"[^"]*"|\S)+;\s*$"""
    rb"|(?:GRANT|REVOKE|ALTER DEFAULT PRIVILEGES|(?:RE)?SET SESSION AUTHORIZATION) "
    rb"|RESET SESSION AUTHORIZATION;|SELECT \* FROM pg_catalog\.pg_restore_\w+_stats\("
)
_ROWS = re.compile(rf"(?:COPY|INSERT INTO) ({_QUALIFIED})".encode())
_SEQUENCE = re.compile(rb"SELECT pg_catalog\.setval\('((?:[^']|'')*)'")
_LARGE_OBJECTS = re.compile(rb"SELECT pg_catalog\.lo_?[a-z]+\(|COMMENT ON LARGE OBJECT |BEGIN;|COMMIT;")
_CREATE = re.compile(
    rf"CREATE (?:UNLOGGED |UNIQUE )?((?:[A-Z]+ )+?)(?:IF NOT EXISTS |FOR )?(?![A-Z]+ )({_QUALIFIED})"
)
_EXTENSION = re.compile(rf"CREATE EXTENSION (?:IF NOT EXISTS )?({NAME})(?: WITH SCHEMA ({NAME}))?")
_SETTING = re.compile(
    rf"ALTER (?:ROLE ({NAME}) IN )?DATABASE {NAME} SET ({_QUALIFIED}) TO (.*);\s*", re.DOTALL
)


class Created(NamedTuple):
    kind: str  # such as `materialized view`
    name: str  # with its schema, and without quotes, as in PostgreSQL's errors

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class Setting(NamedTuple):
    role: str  # empty for all
    name: str
    values: list[str]


def without_rows(statement: bytes) -> bytes:
    """A statement that needs the same objects, and loads no data. Empty if there is nothing to try."""
    if table := _ROWS.match(statement):
        return b"TABLE %s LIMIT 0" % table[1]
    if sequence := _SEQUENCE.match(statement):
        return b"SELECT '%s'::pg_catalog.regclass" % sequence[1]
    if statement.startswith(b"REFRESH "):
        return statement.rstrip().removesuffix(b";") + b" WITH NO DATA"
    return b"" if _LARGE_OBJECTS.match(statement) else statement


def created(statement: bytes) -> Created | None:
    match = _CREATE.match(statement.decode(errors="replace"))
    return Created(match[1].strip().lower(), unquoted(match[2])) if match else None


def setting(statement: bytes) -> Setting | None:
    if not (match := _SETTING.fullmatch(statement.decode(errors="replace"))):
        return None
    values = [
        quoted.replace("''", "'") or unquoted(name)
        for quoted, name in re.findall(rf"'((?:[^']|'')*)'|({NAME})", match[3])
    ]
    return Setting(unquoted(match[1] or ""), unquoted(match[2]), values)


def extensions(statements: Iterable[bytes]) -> dict[str, str]:
    """The schema of each."""
    matches = (_EXTENSION.match(statement.decode(errors="replace")) for statement in statements)
    return {unquoted(match[1]): unquoted(match[2] or "public") for match in matches if match}


def unquoted(name: str) -> str:
    return re.sub(r'"((?:[^"]|"")*)"', lambda match: match[1].replace('""', '"'), name)
