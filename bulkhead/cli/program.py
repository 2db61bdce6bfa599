"""`bulkhead` itself: options before the command, help, and errors in the command line."""

import gc
import re
import shlex
import sys
from collections.abc import Sequence
from typing import Any

from invoke.exceptions import Exit, ParseError
from invoke.parser.argument import Argument

from bulkhead import __version__
from bulkhead.cli import COMMANDS, namespace
from bulkhead.cli.arguments import GROUPS, NAMES, RUN, normalized, suggestion
from bulkhead.cli.environment import choose
from bulkhead.cli.help import command_help, usage
from bulkhead.cli.options import StrictProgram, short_name, unknown_option
from bulkhead.errors import Error, SettingsError
from bulkhead.terminal.streams import outlive_readers

USAGE = """\
Usage: bulkhead [--environment NAME] COMMAND [OPERANDS] [OPTIONS]
       bulkhead help [COMMAND]

  --environment NAME   or --env. Default: that of bulkhead.toml, or the lab
  --version            print Bulkhead's version
  --print-completion-script bash|zsh|fish
"""


def with_one_operand(arguments: Sequence[str]) -> list[str]:
    """Joins the operands of an `app.run` that follows another command."""
    if RUN not in arguments:
        return [*arguments]
    index = arguments.index(RUN) + 1
    while index < len(arguments) and arguments[index].startswith("-"):
        index += 2 if arguments[index] in ("--app", "--host", "--environment") else 1
    command = arguments[index:]
    return [*arguments[:index], *([shlex.join(command)] if len(command) > 1 else command)]


class Bulkhead(StrictProgram):
    def core_args(self) -> list[Any]:
        environment = Argument(names=("environment",), help="Directory below inventories/ of this project.")
        return [*super().core_args(), environment]

    def normalize_argv(self, argv: list[str] | None) -> None:
        super().normalize_argv(argv)
        arguments = normalized(self.argv[1:])
        if next((argument for argument in arguments if argument in NAMES), RUN) != RUN:
            arguments = with_one_operand(arguments)
        # Invoke would take `--help` as a missing operand.
        wants_help = {"--help", "-h"} & {*arguments} and "--" not in arguments
        if wants_help and (topics := [argument for argument in arguments if argument in NAMES | GROUPS]):
            arguments = ["--help", topics[0]]
        if arguments[:-1] in ([], ["--help"]) and {*arguments[-1:]} & (GROUPS - NAMES):
            _print_group(arguments[-1])
            raise Exit
        self.argv = [self.argv[0], *arguments]
        sys.argv = self.argv  # a task looks there for its optional operand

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
        hint = suggestion(unknown, self.argv[1:])
        return f"There is no command or option {unknown!r}.\n  {hint}"

    def execute(self) -> None:
        try:
            name = choose(self.args.environment.value, [str(task.name) for task in self.tasks])
        except Error as error:
            raise Exit(f"Error: {error}", code=error.exit_code) from None
        if name and any("dry-run" in task.args for task in self.tasks):
            print(f"Environment: {name}", file=sys.stderr, flush=True)
        super().execute()

    def print_help(self) -> None:
        print(USAGE)
        for title, names in COMMANDS.items():
            _print_commands(title, names)

    def print_task_help(self, name: str) -> None:
        print(command_help(name))
        if name in GROUPS:
            print()
            _print_group(name)


def _print_group(group: str) -> None:
    names = set(map(short_name, NAMES))
    _print_commands(f"Commands of {group}", sorted(name for name in names if name.startswith(f"{group}.")))


def _print_commands(title: str, names: Sequence[str]) -> None:
    width = max(map(len, names)) + 2
    print(title)
    for name in names:
        print(f"  {name:{width}}{(namespace[name].__doc__ or '').splitlines()[0]}")
    print()


program = Bulkhead(
    name="Bulkhead", binary="bulkhead", binary_names=["bulkhead"], namespace=namespace, version=__version__
)


def main() -> None:
    outlive_readers()
    # Most objects come from imports and live to the end. Scanning them takes a fifth of a short command.
    gc.set_threshold(100_000)
    try:
        program.run()
    finally:
        sys.stdout.flush()
        gc.freeze()
