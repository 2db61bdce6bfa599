"""Reads variables from a `.env` file, or from Heroku's `config` output. No message shows a value."""

from __future__ import annotations

import codecs
import io
import json
import re

from dotenv.parser import Binding, parse_stream
from dotenv.variables import Variable, parse_variables

from bulkhead.errors import SettingsError

_NAME = r"[A-Za-z_][\w.-]*"
_ROW = re.compile(rf"({_NAME}):(?: +|$)")
_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
# Heroku's title, and the warnings of its command line.
_TITLE = re.compile(r"=== .*|\s*[\u203a\u00bb] .*")


def variables(content: bytes, source: str) -> dict[str, str]:
    """`source` names the file in errors."""
    lines = _COLOUR.sub("", _decoded(content, source)).replace("\r\n", "\n").split("\n")
    start = next((number for number, line in enumerate(lines) if _has_content(line)), len(lines))
    lines[:start] = [""] * start  # keeps the numbers of the lines
    first = "".join(lines[start : start + 1]).lstrip()
    if first.startswith("{"):
        result = _from_json("\n".join(lines), source)
    elif _ROW.match(first):
        result = _from_table(lines[start:], source)
    else:
        result = _from_dotenv("\n".join(lines), source)
    if not result:
        raise SettingsError(
            f"{source} has no variables.", hint="Pass a .env file, or `heroku config --json`."
        )
    return result


def _has_content(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#") and not _TITLE.fullmatch(line)


def _decoded(content: bytes, source: str) -> str:
    """Windows PowerShell redirects output in UTF-16."""
    is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        return content.decode("utf-16" if is_wide else "utf-8-sig")
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise SettingsError(f"{source}, line {line}, is not in UTF-8.", hint="Save it as UTF-8.") from None


def _from_json(text: str, source: str) -> dict[str, str]:
    try:
        values = json.loads(text)
    except json.JSONDecodeError as error:
        raise SettingsError(
            f"{source}, line {error.lineno}, is not valid JSON.", hint="Save `heroku config --json` again."
        ) from None
    if nested := [name for name, value in values.items() if not isinstance(value, str | None)]:
        raise SettingsError(f"{source}: the value of {nested[0]} is not text.", hint="Put it in quotes.")
    return {name: value or "" for name, value in values.items()}


def _from_table(lines: list[str], source: str) -> dict[str, str]:
    """Heroku aligns the values. Any other line continues the value before it, such as a key in PEM format."""
    rows = [_ROW.match(line) for line in lines]
    column = next((row.end() for row in rows if row and row.end() < len(row.string)), 0)
    values: dict[str, str] = {}
    name = ""
    for line, row in zip(lines, rows, strict=True):
        if row and row.end() in (column, len(line)):
            values[name := row[1]] = line[row.end() :]
        elif not name or (row and row[1].isupper()):
            raise SettingsError(
                f"{source} is not aligned like the output of `heroku config`, so its values are ambiguous.",
                hint="Pass `heroku config --json`, or write NAME=value on each line.",
            )
        else:
            values[name] += f"\n{line}"
    return {name: value.rstrip("\n") for name, value in values.items()}


def _from_dotenv(text: str, source: str) -> dict[str, str]:
    values: dict[str, str] = {}
    for binding in parse_stream(io.StringIO(text)):
        written = binding.original.string
        line = binding.original.line + written[: len(written) - len(written.lstrip())].count("\n")
        if binding.error or (binding.key and binding.value is None):
            raise SettingsError(
                f"{source}, line {line}, is not NAME=value.",
                hint="Correct it, or put # before it. A value of several lines needs quotes.",
            )
        if binding.key:
            values[binding.key] = _value(binding, values, f"{source}, line {line}")
    return values


def _value(binding: Binding, earlier: dict[str, str], place: str) -> str:
    """Refuses what loaders disagree about, because a wrong key would go unnoticed."""
    value, quote = binding.value or "", binding.original.string.partition("=")[2].lstrip(" \t")[:1]
    hint = "Write its final value in single quotes. From Heroku, pass `heroku config --json`."
    if quote == "'":
        return value
    if quote == '"' and re.search(r"\\[$`!]", value):
        raise SettingsError(f"{place}: a backslash in {binding.key} may be an escape, or not.", hint=hint)
    parts = list(parse_variables(value))
    if any(
        isinstance(part, Variable) and part.name not in earlier and part.default is None for part in parts
    ):
        raise SettingsError(
            f"{place}: {binding.key} refers to a variable that no earlier line sets.", hint=hint
        )
    return "".join(part.resolve(earlier) for part in parts)
