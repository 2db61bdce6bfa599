"""Recognises the form in which a site's variables were exported, and reads it. No message shows a value."""

import json
import re
import textwrap

from bulkhead.config.text_file import decode
from bulkhead.errors import SettingsError
from bulkhead.projects.variables import env_file

_NAME = r"[A-Za-z_][\w.-]*"
_ROW = re.compile(rf"({_NAME}):(?: +|$)")
_ASSIGNMENT = re.compile(r"(export )?[A-Z_][A-Z0-9_]*=[^=]")
_COLOUR = re.compile(r"\x1b\[[0-9;]*m")
# The titles of Heroku and Dokku, the warnings of their command lines, and a shell's prompt.
_TITLE = re.compile(r"(===|=====>|----->) .*|\s*[\u203a\u00bb!$] .*")
# A value that is nothing but a reference. No quoting or format makes it a real value.
_REFERENCE = re.compile(
    r"\$[A-Z_][A-Z0-9_]*|\$\{[A-Za-z_][^{}]*\}|\$\(\w+( .*)?\)"
    r"|\$?\{\{[^{}]+\}\}|<%=.+%>"  # templates of Railway, GitHub Actions, Ansible and Kamal 1
    r"|op://.+|encrypted:[\w+/=]{40,}|ENC\[AES256_GCM,.+\]"  # 1Password, dotenvx and SOPS
)


def variables(
    content: bytes, source: str, loader: str | None = None
) -> tuple[dict[str, str], dict[str, str]]:
    """The values, and warnings by name. `source` names the file in errors."""
    text = _decoded(content, source)
    lines = re.split(r"\r\n?|\n", _COLOUR.sub("", text))
    start = next((number for number, line in enumerate(lines) if _has_content(line)), len(lines))
    lines[:start] = [""] * start  # keeps the numbers of the lines
    first = "".join(lines[start : start + 1]).lstrip()
    warnings: dict[str, str] = {}
    if "\0" in text:
        values = _from_records(text.removesuffix("\n").removesuffix("\0").split("\0"), source)
    elif re.match(r"\{|\[(?!\w+\])", first):
        values = _from_json("\n".join(lines), source)
    elif _ROW.match(first) and not loader:
        values, warnings = _from_table(lines[start:], start + 1, source)
    else:
        values, warnings = env_file.variables("\n".join(lines), source, loader)
    if not values:
        raise SettingsError(
            f"{source} has no variables.", hint="Pass a .env file, or `heroku config --json`."
        )
    if len(values) > env_file.MAX_VARIABLES:
        raise env_file.too_many(source)
    if references := [name for name, value in values.items() if _REFERENCE.fullmatch(value)]:
        raise SettingsError(
            f"{source} has a reference instead of a value for {', '.join(references)}.",
            hint="Write the value. If that text is meant, remove it and run: bulkhead secrets.set NAME.",
        )
    return values, warnings


def _has_content(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#") and not _TITLE.fullmatch(line)


def _decoded(content: bytes, source: str) -> str:
    try:
        return decode(content)
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise SettingsError(f"{source}, line {line}, is not in UTF-8.", hint="Save it as UTF-8.") from None


def _from_records(records: list[object] | list[str], source: str) -> dict[str, str]:
    """The output of `env -0`, or the list `Env` of `docker inspect`."""
    values = {}
    for number, record in enumerate(records, 1):
        if not isinstance(record, str) or not re.match(r"[^\s=]+=", record):
            raise SettingsError(
                f"{source}: entry {number} is not NAME=value.",
                hint="Export the variables again, as docs/application.md#settings shows.",
            )
        name, _, values[name] = record.partition("=")
    return values


def _from_json(text: str, source: str) -> dict[str, str]:
    try:
        values = json.loads(text, parse_int=float)  # int() raises its own error for many digits
    except json.JSONDecodeError as error:
        raise SettingsError(
            f"{source}, line {error.lineno}, is not valid JSON.", hint="Export the variables again."
        ) from None
    except RecursionError:
        raise SettingsError(f"{source} is nested too deeply.", hint='Pass {"NAME": "value", ...}.') from None
    if isinstance(values, list):
        return _from_records(values, source)
    if nested := [name for name, value in values.items() if not isinstance(value, str | None)]:
        raise SettingsError(f"{source}: the value of {nested[0][:60]} is not text.", hint="Put it in quotes.")
    return {name: value for name, value in values.items() if value is not None}


def _from_table(lines: list[str], first_line: int, source: str) -> tuple[dict[str, str], dict[str, str]]:
    """Heroku and Dokku align the values. Any other line continues the value before it, such as a key in PEM
    format."""
    lines = textwrap.dedent("\n".join(lines)).split("\n")
    rows = [_ROW.match(line) for line in lines]
    column = next((row.end() for row in rows if row and row.end() < len(row.string)), 0)
    cells: dict[str, list[str]] = {}
    name = ""
    for number, (line, row) in enumerate(zip(lines, rows, strict=True), first_line):
        if row and row.end() in (column, len(line)):
            cells[name := row[1]] = [line[row.end() :]]
        elif not name or (row and row[1].isupper()) or _ASSIGNMENT.match(line):
            raise SettingsError(
                f"{source}, line {number}, is not aligned like the output of `heroku config`.",
                hint="Export the variables as JSON. For a file of Docker Compose, add --loader compose.",
            )
        else:
            cells[name].append(line)
    values, warnings = {}, {}
    for name, cell in cells.items():
        while len(cell) > 1 and not _has_content(cell[-1]):
            cell.pop()
        values[name] = value = "\n".join(line.rstrip() for line in cell)
        if len(cell) > 1:
            warnings[name] = "has several lines. If text was copied along with the table, remove it"
        elif value.startswith(("'", '"')):
            warnings[name] = "keeps its quotes. For a file of Docker Compose, add --loader compose"
        elif value and cell[0] != value.strip():
            warnings[name] = "had spaces around it. Those at its end were dropped as padding"
    return values, warnings
