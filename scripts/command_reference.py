"""Generates docs/commands.md from the help of each command."""

import inspect
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from bulkhead.cli import COMMANDS, namespace
from bulkhead.cli.help import operands_and_options, placeholder, usage

PAGE = Path(__file__).resolve().parents[1] / "docs/commands.md"
PREFACE = """# Commands

`bulkhead COMMAND --help` adds short flags and an example. [Everyday tasks](everyday.md#how-commands-work)
explains plans, the lock and the exit codes. `make docs` generates this page.

## Common options

`--environment NAME` selects [the environment](everyday.md#choose-the-environment) of any command. A command
takes those of these options that its row has in parentheses:

| option | effect |
| --- | --- |
"""
COMMON_FROM = 5  # an option that this many commands share is described once


def _cell(text: str) -> str:
    return " ".join(text.split()).replace("|", "\\|")


def _option_rows(command: str) -> dict[str, str]:
    rows = {}
    for option in operands_and_options(command)[1]:
        flag = f"--{option.names[0]}"
        value = f" {placeholder(command, option)}" if option.takes_value else ""
        rows[flag] = f"| `{flag}{value}` | {_cell(option.help)} |\n"
    return rows


def _common_rows() -> list[str]:
    counts = Counter(
        row
        for commands in COMMANDS.values()
        for command in commands
        for row in _option_rows(command).values()
    )
    return sorted(row for row, count in counts.items() if count >= COMMON_FROM)


def _rows(command: str, common_rows: list[str]) -> Iterator[str]:
    operands, rows = operands_and_options(command)[0], _option_rows(command)
    common = [flag for flag, row in rows.items() if row in common_rows]
    sentences = [inspect.getdoc(namespace[command]) or ""]
    sentences += [f"`{placeholder(command, operand)}`: {operand.help}" for operand in operands]
    sentences += [f"({', '.join(f'`{flag}`' for flag in common)})"] if common else []
    label = usage(command).removeprefix("bulkhead ").replace(" [OPTIONS]", "")
    yield f"| **`{label}`** | {_cell(' '.join(sentences))} |\n"
    yield from (row for flag, row in rows.items() if flag not in common)


def page() -> str:
    common_rows = _common_rows()
    parts = [PREFACE, *common_rows]
    for title, commands in COMMANDS.items():
        parts.append(f"\n## {title}\n\n| command or option | effect |\n| --- | --- |\n")
        parts += [row for command in commands for row in _rows(command, common_rows)]
    return "".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
