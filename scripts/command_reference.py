"""Generates docs/commands.md from the help of each command."""

from pathlib import Path

from bulkhead.cli import COMMANDS
from bulkhead.cli.help import command_help

PAGE = Path(__file__).resolve().parents[1] / "docs/commands.md"
PREFACE = """# Commands

`make docs` generates this page from `bulkhead COMMAND --help`. `--environment NAME` selects
[the environment](everyday.md#choose-the-environment). [How commands work](operations.md) explains plans, the
lock and the exit codes.
"""


def page() -> str:
    parts = [PREFACE]
    for title, names in COMMANDS.items():
        parts.append(f"## {title}\n")
        parts += [f"### `{name}`\n\n```text\n{command_help(name).rstrip()}\n```\n" for name in names]
    return "\n".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
