"""Shared by all operations: options, prompts, progress lines and exit codes."""

from __future__ import annotations

import contextlib
import functools
import inspect
import itertools
import os
import re
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, ParamSpec, TextIO

import fabric
from invoke.exceptions import Exit
from rich.console import Console

from bulkhead.errors import CancelledError, Error, RefusedError, SettingsError, escaped
from bulkhead.terminal import signals

P = ParamSpec("P")
OPERAND = re.compile(r"[0-9a-f]{12}")  # id of a release

YES = "Do not ask for confirmation."
DRY_RUN = "Show the plan and change nothing."
WITHOUT_LOCK = "Run without the environment's lock, giving a reason. Only while etcd is down."
SHARED_HELP = {"yes": YES, "dry_run": DRY_RUN, "without_lock": WITHOUT_LOCK, "json": "Print JSON."}


# Commands in printed hints. The lab has its own, and `new` and `app.inspect` have no environment.
_COMMAND = re.compile(r"\bbulkhead (?!lab\.|new\b|app\.inspect|--)(?=[a-z]+(?:\.[a-z]+)?\b)")
_environment: str | None = None
_application = ""
# Commands that take --app. With several applications, these need it, and the others default to all.
OF_ONE_APPLICATION = (
    *(
        "deploy",
        "rollback",
        "releases",
        "settings",
        "secrets.set",
        "settings.import",
        "app.check",
        "app.restart",
        "app.run",
    ),
    *("db.copy", "db.dump", "db.import", "db.load", "db.shell", "maintenance.off", "maintenance.on"),
    *("queues", "dead-letters", "dead-letters.discard", "dead-letters.retry", "workers.restart"),
    "uploads.import",
)
OF_ANY_APPLICATION = ("status", "logs", "drain", "undrain", "db.restore")
_OF_APPLICATION = re.compile(
    r"\bbulkhead (--environment \S+ )?"
    rf"({'|'.join(OF_ONE_APPLICATION)}|(un)?drain|db.restore(?= --to))(?![.-]?\w)"
    r"(?![^\n#`]* --app )"
)


def work_on(environment: str) -> None:
    """Adds `--environment` to every command that is printed from now on."""
    global _environment
    _environment = environment


def work_on_application(name: str) -> None:
    """Adds `--app` to the commands that are printed from now on."""
    global _application
    _application = name


def with_application(text: str, name: str) -> str:
    """Adds `--app` to those commands in the text that concern one application."""
    return _OF_APPLICATION.sub(rf"\g<0> --app {name}", text) if name else text


def typed_again(text: str, environment: str | None = None) -> str:
    """Adds `--environment` to the commands in the text. Default: the environment of `work_on`."""
    name = environment or _environment
    text = with_application(text, _application)
    return _COMMAND.sub(f"bulkhead --environment {name} ", text) if name else text


def console() -> Console:
    """Standard output: with colours on a terminal, otherwise plain text in 80 columns."""
    return Console(highlight=False, soft_wrap=False)


class SafeStream:
    """Standard output or error that ignores write errors. The reader may exit (`bulkhead deploy | head`, a
    closed terminal) or the disk may be full. Exiting there would leave a host half switched."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        with self._ignoring_errors():
            self._stream.write(typed_again(text))
        return len(text)

    def flush(self) -> None:
        with self._ignoring_errors():
            self._stream.flush()

    @contextlib.contextmanager
    def _ignoring_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError:
            # Also discards buffered output, and writes that bypass this object.
            with open(os.devnull, "w") as null, contextlib.suppress(OSError):
                os.dup2(null.fileno(), self._stream.fileno())

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def outlive_readers() -> None:
    """Ignores write errors on standard output and error until the program exits."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if not isinstance(stream, SafeStream):
            # None if the program was started without the stream.
            setattr(sys, name, SafeStream(stream or open(os.devnull, "w")))  # noqa: SIM115 - it stays open


class Task(fabric.tasks.Task):  # type: ignore[misc]  # Fabric has no types
    """A task with an optional positional argument, which Invoke does not support."""

    optional_operand = ""
    operand_anywhere = False  # also after options; `fab` then cannot run another task after this one
    short_flags: Mapping[str, Sequence[str]] = MappingProxyType({})  # instead of those that Invoke chooses

    def arg_opts(self, name: str, default: str, taken_names: set[str]) -> dict[str, Any]:
        options: dict[str, Any] = super().arg_opts(name, default, taken_names)
        return {**options, "names": [name, *self.short_flags[name]]} if name in self.short_flags else options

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


def operation(optional_operand: str = "", **options: str) -> Callable[[Callable[P, int | None]], Any]:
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


class Steps:
    """Progress lines for terminals and logs: step number, elapsed time, host, text."""

    def __init__(self, total: int, *, output: Console | None = None) -> None:
        self._total = total
        self._done = 0
        self._started = time.monotonic()
        self._output = output or console()

    @property
    def elapsed_seconds(self) -> float:
        return time.monotonic() - self._started

    def step(self, what: str, *, host: str = "") -> None:
        """Starts the next step."""
        self._done += 1
        self._line(f"[{self._done}/{self._total}]", what, host)

    def note(self, what: str, *, host: str = "") -> None:
        """Adds a line to the current step."""
        self._line("", what, host)

    def _line(self, number: str, text: str, host: str) -> None:
        width = 2 * len(str(self._total)) + 3
        prefix = f"{host}  " if host else ""
        # No wrapping, so that each message stays on one line in a log.
        self._output.print(
            escaped(f"{number:>{width}} {clock(self.elapsed_seconds)}  {prefix}{text}"),
            markup=False,
            soft_wrap=True,
        )


def clock(seconds: float) -> str:
    """Elapsed time as 0:07 or 12:30."""
    minutes, rest = divmod(int(seconds), 60)
    return f"{minutes:>2}:{rest:02}"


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


def confirm(question: str, *, yes: bool, answer: str = "yes") -> None:
    """Asks the operator to type a word. Anything else raises RefusedError. `yes` skips the prompt."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise RefusedError(
            "This needs a confirmation, but there is no terminal.", hint="To continue without it, add --yes."
        )
    try:
        reply = input(f"{question} Type {answer} to continue: ")
    except EOFError:
        reply = ""
    if reply.strip() != answer:
        raise RefusedError("Not confirmed. Nothing was changed.")
