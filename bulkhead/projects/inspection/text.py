"""Formats a description as compact YAML."""

import json
import re
import textwrap
from collections.abc import Iterator
from typing import Any

import yaml

from bulkhead.projects.inspection.description import Description, Line, Lines

WIDTH = 118
_ORDER = (
    *("name", "source", "ref", "directory", "overlay", "requirements", "python", "wsgi", "asgi", "celery"),
    *("environment", "secrets", "supplied_secrets", "aliases"),
    *("packages", "build_packages", "frontends", "build"),
    *("migrate", "extensions", "static", "media", "writable", "cache", "job_queue", "queues", "processes"),
    *("timers", "hold_reads", "pools"),
)


def text_of(description: Description, source: str, ref: str | None = None) -> str:
    """The content of group_vars/all/application.yml."""
    application = {**description.application, "source": Line(source), **({"ref": Line(ref)} if ref else {})}
    parts = {
        "environment": description.settings,
        "secrets": description.secrets,
        "aliases": description.aliases,
    }
    lines = ["---", *(line for remark in description.remarks for line in _comment(remark)), "application:"]
    for name in _ORDER:
        if name in parts:
            lines += _part(name, parts[name], "  ")
        elif name in application:
            lines += _field(name, application[name], "  ")
    # Without this variable, the example's settings would reach the application.
    lines += (
        _part("application_environment", description.varying, "")
        if description.varying
        else ["application_environment: {}"]
    )
    return "\n".join(lines) + "\n"


def _comment(text: str) -> list[str]:
    """Remarks quote the project's files."""
    printable = "".join(character if character.isprintable() else " " for character in text)
    return textwrap.wrap(
        printable, WIDTH, initial_indent="# ", subsequent_indent="#   ", break_on_hyphens=False
    )


def _field(name: str, line: Line, indent: str) -> Iterator[str]:
    """One line, or one for each item if that is too long."""
    # Some texts need quotes inside brackets only.
    is_plain = isinstance(line.value, str) and re.fullmatch(r"[A-Za-z_][\w.]*:\w+", line.value)
    comment = "# " if line.is_open else ""
    inline = f"{indent}{comment}{name}: {line.value if is_plain else _flow(line.value)}{_note(line)}"
    if len(inline) <= WIDTH or line.is_open or not isinstance(line.value, list | dict):
        yield inline
    elif isinstance(line.value, dict):
        yield f"{indent}{name}:{_note(line)}"
        for key, item in line.value.items():
            yield from _field(_flow(key), Line(item), f"{indent}  ")
    else:
        yield f"{indent}{name}:{_note(line)}"
        yield from (f"{indent}  - {_flow(item)}" for item in line.value)


def _part(name: str, part: Lines, indent: str) -> Iterator[str]:
    """A mapping, or a list if its lines have no values. Entries with a note have their own line."""
    is_list = any(line.value is None for line in part.values())
    if not part:
        return
    if len(part) == 1 or not any(line.note for line in part.values()):
        first = next(iter(part.values()))
        value: Any = [*part] if is_list else {key: line.value for key, line in part.items()}
        lines = [*_field(name, Line(value, first.note, first.is_open), indent)]
        if len(lines) == 1 or not first.note:
            yield from lines
            return
    is_open = all(line.is_open for line in part.values())
    yield f"{indent}{'# ' if is_open else ''}{name}:"
    for key, line in part.items():
        text = f"- {key}" if is_list else f"{key}: {_flow(line.value)}"
        yield f"{indent}{'#   ' if is_open else '  # ' if line.is_open else '  '}{text}{_note(line)}"


def _note(line: Line) -> str:
    return f"  # {line.note}" if line.note else ""


def _flow(value: Any) -> str:
    """The value on one line."""
    match value:
        case dict():
            return "{" + ", ".join(f"{_flow(key)}: {_flow(item)}" for key, item in value.items()) + "}"
        case list():
            return "[" + ", ".join(map(_flow, value)) + "]"
        case str() if "{{" in value:
            return json.dumps(value)  # templates have single quotes inside
    return yaml.safe_dump([value], default_flow_style=True, width=10**6, allow_unicode=True).strip()[1:-1]
