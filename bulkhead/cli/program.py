"""`bulkhead` itself: options before the command, help, and errors in the command line."""

from __future__ import annotations

import difflib
import re
import shlex
import sys
from collections.abc import Sequence
from typing import Any

from invoke.exceptions import Exit, ParseError
from invoke.parser.argument import Argument

from bulkhead import __version__
from bulkhead.cli import COMMANDS, namespace
from bulkhead.cli.environment import choose
from bulkhead.cli.help import command_help, usage
from bulkhead.cli.options import StrictProgram, unknown_option
from bulkhead.errors import Error, SettingsError
from bulkhead.terminal.screen import outlive_readers

USAGE = """\
Usage: bulkhead [--environment NAME] COMMAND [OPERANDS] [OPTIONS]
       bulkhead COMMAND --help

  --environment NAME   use inventories/NAME of this project (default: the lab)
  --version            print Bulkhead's version
  --print-completion-script bash|zsh|fish
"""


RUN = "app.run"


def with_one_operand(arguments: Sequence[str]) -> list[str]:
    """`app.run python manage.py migrate --plan` has one operand: the command, with its own options."""
    if RUN not in arguments:
        return [*arguments]
    index = arguments.index(RUN) + 1
    while index < len(arguments) and arguments[index].startswith("-"):
        index += 2 if arguments[index] in ("--host", "--environment") else 1
    command = arguments[index:]
    return [*arguments[:index], *([shlex.join(command)] if len(command) > 1 else command)]


class Bulkhead(StrictProgram):
    def core_args(self) -> list[Any]:
        environment = Argument(names=("environment",), help="Directory below inventories/ of this project.")
        return [*super().core_args(), environment]

    def normalize_argv(self, argv: list[str] | None) -> None:
        """`COMMAND --help` for any command. Invoke would take `--help` as a missing operand."""
        super().normalize_argv(argv)
        self.argv = with_one_operand(self.argv)
        arguments = self.argv[1:]
        commands = [argument for argument in arguments if argument in namespace.task_names]
        if commands and {"--help", "-h"} & {*arguments}:
            self.argv = [self.argv[0], "--help", commands[0]]

    def parse_core_args(self) -> None:
        self._parse(super().parse_core_args)

    def parse_tasks(self) -> None:
        self._parse(super().parse_tasks)

    def _parse(self, parse: Any) -> None:
        try:
            parse()
        except ParseError as error:
            raise Exit(f"Error: {self._explain(error)}", code=SettingsError.exit_code) from None

    def _explain(self, error: ParseError) -> str:
        message = str(error)
        if "required positional arguments" in message and error.context is not None:
            return f"An operand is missing.\n  Usage: {usage(str(error.context.name))}"
        unknown = message.removeprefix("No idea what '").removesuffix("' is!")
        if option := re.match(r"Flag <Argument: ([\w-]+).* needed value", message):
            return f"--{option[1].replace('_', '-')} needs a value."
        if unknown == message:
            return message
        unknown = (error.context and unknown_option(error.context)) or unknown
        if "new" in self.argv and not unknown.startswith("-") and {"--hosts", "--domain"} & {*self.argv}:
            return f"Unexpected {unknown!r}.\n  Write a list once, with commas and no spaces: A,B,C"
        similar = difflib.get_close_matches(unknown, namespace.task_names, n=1)
        hint = f"Did you mean `bulkhead {similar[0]}`?" if similar else "`bulkhead` lists the commands."
        return f"There is no command or option {unknown!r}.\n  {hint}"

    def execute(self) -> None:
        try:
            choose(self.args.environment.value, [str(task.name) for task in self.tasks])
        except Error as error:
            raise Exit(f"Error: {error}", code=error.exit_code) from None
        super().execute()

    def print_help(self) -> None:
        print(USAGE)
        width = max(map(len, namespace.task_names)) + 2
        for title, names in COMMANDS.items():
            print(title)
            for name in names:
                summary = (namespace[name].__doc__ or "").splitlines()[0]
                print(f"  {name:{width}}{summary}")
            print()

    def print_task_help(self, name: str) -> None:
        print(command_help(name))


program = Bulkhead(
    name="Bulkhead", binary="bulkhead", binary_names=["bulkhead"], namespace=namespace, version=__version__
)


def main() -> None:
    outlive_readers()
    try:
        program.run()
    finally:
        sys.stdout.flush()
