"""Turns functions into commands: their operands, options and exit codes."""

import functools
import inspect
import itertools
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from types import MappingProxyType
from typing import Any

import fabric
from invoke.exceptions import Exit

from bulkhead.errors import CancelledError, Error, SettingsError
from bulkhead.terminal import signals
from bulkhead.terminal.streams import outlive_readers

OPERAND = re.compile(r"[0-9a-f]{12}")  # id of a release

SEPARATOR = "\0"  # between the operands of a variadic task; no argument can contain it

YES = "Do not ask for confirmation."
DRY_RUN = "Show the plan and change nothing."
WITHOUT_LOCK = "Run without the environment's lock, giving a reason. Only in an emergency."
SHARED_HELP = {"yes": YES, "dry_run": DRY_RUN, "without_lock": WITHOUT_LOCK, "json": "Print JSON."}


class Task(fabric.tasks.Task):  # type: ignore[misc]  # Fabric has no types
    """A task with an optional positional argument, which Invoke does not support."""

    optional_operand = ""
    operand_anywhere = False  # also after options; `fab` then cannot run another task after this one
    variadic = False  # its operand can be repeated. `fab` takes only one
    short_flags: Mapping[str, Sequence[str]] = MappingProxyType({"app": ()})  # instead of Invoke's choice

    def arg_opts(self, name: str, default: str, taken_names: set[str]) -> dict[str, Any]:
        options: dict[str, Any] = super().arg_opts(name, default, taken_names)
        if name in self.short_flags:
            options["names"] = [name.replace("_", "-"), *self.short_flags[name]]
        return options

    def get_arguments(self, ignore_unknown_help: bool | None = None) -> list[Any]:
        texts = dict(self.help)
        arguments: list[Any] = super().get_arguments(ignore_unknown_help)
        self.help.update(texts)  # Invoke removes each text that it uses
        others = [other for other in arguments if other.positional and other.name != self.optional_operand]
        for argument in arguments:
            if argument.name == self.optional_operand and self.operand_anywhere:
                argument.positional = _has_positional(sys.argv, self.name, arguments)
            elif argument.name == self.optional_operand:
                argument.positional = has_operand(sys.argv, self.name, behind_others=len(others))
        return arguments


def _has_positional(argv: Sequence[str], task: str, arguments: Sequence[Any]) -> bool:
    """Whether an argument after the task is neither an option nor an option's value."""
    valued = {name for argument in arguments if argument.takes_value for name in argument.names}
    rest = argv[argv.index(task) :] if task in argv else ()
    return any(
        not text.startswith("-")
        and not (before.startswith("-") and before.lstrip("-") in {*valued, "environment"})
        for before, text in itertools.pairwise(rest)
    )


def has_operand(argv: Sequence[str], task: str, *, behind_others: int = 0) -> bool:
    """Whether the command line has `bulkhead TASK OPERAND`, or a release's id anywhere after it.
    `behind_others`: the number of operands that the task requires before it."""
    # A task in a collection is written as lb.failover.
    indexes = [index for index, argument in enumerate(argv) if argument.rpartition(".")[2] == task]
    if not indexes:
        return False
    rest = list(argv[indexes[0] + 1 :])
    first = rest[: behind_others + 1]
    if len(first) > behind_others and not any(argument.startswith("-") for argument in first):
        return True
    return any(
        OPERAND.fullmatch(argument) and before != "--release" for before, argument in itertools.pairwise(rest)
    )


def operation[**P](optional_operand: str = "", **options: str) -> Callable[[Callable[P, int | None]], Any]:
    """Turns a function into a task. `options` has the help text of each option that is not in SHARED_HELP.

    The function returns the exit code. An Error becomes a message and its exit code, without a traceback. A
    traceback means a bug in Bulkhead.
    """

    def decorate(function: Callable[P, int | None]) -> Any:
        @functools.wraps(function)
        def run(*arguments: P.args, **keywords: P.kwargs) -> None:
            outlive_readers()
            try:
                with signals.as_interrupt():
                    code = function(*arguments, **keywords)
            except Error as error:
                raise Exit(f"Error: {error}", code=error.exit_code) from None
            except KeyboardInterrupt:
                raise Exit("Stopped (Ctrl-C).", code=CancelledError.exit_code) from None
            if code:
                raise Exit(code=code)

        parameters = inspect.signature(function).parameters
        shared = {name: text for name, text in SHARED_HELP.items() if name in parameters}
        task = fabric.task(run, help=shared | options, klass=Task)
        task.optional_operand = optional_operand
        return task

    return decorate


def whole_number(option: str, given: str | None, *, most: int, example: int) -> int | None:
    """An option's value as an integer from 1 to `most`, or None if it was not given."""
    if given is None:
        return None
    if not given.isdecimal() or not 1 <= int(given) <= most:
        raise SettingsError(
            f"{option} must be an integer from 1 to {most}, not {given!r}.",
            hint=f"Example: {option} {example}",
        )
    return int(given)
