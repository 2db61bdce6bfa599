"""Runs the steps of a build, and reports them without secrets."""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from bulkhead.node.errors import Refusal

SHOWN_LINES = 5, 20  # the first and the last ones
SHORTEST_SECRET = 4  # a shorter one would also blank out ordinary words
REMINDER_SECONDS = 3, 30  # until a step is reported as still running: the first time, and again

_secrets: list[str] = []


def hide(secrets: Iterable[str]) -> None:
    """Masks these secrets in all later output."""
    _secrets.extend(secret for secret in secrets if len(secret) >= SHORTEST_SECRET)
    _secrets.sort(key=len, reverse=True)


def shown(text: str) -> str:
    for secret in _secrets:
        text = text.replace(secret, "****")
    return text


def say(text: str) -> None:
    print(shown(text), file=sys.stderr, flush=True)


def report(**event: object) -> None:
    """Sends an event to the controller: a line of JSON on standard output."""
    print(json.dumps(event), flush=True)


@contextlib.contextmanager
def timed(name: str) -> Iterator[None]:
    """Reports a step for the operator's screen: while it runs, and when it has succeeded."""
    started, finished = time.monotonic(), threading.Event()

    def remind() -> None:
        first, again = REMINDER_SECONDS
        with contextlib.suppress(OSError):
            while not finished.wait(first):
                report(step=shown(name), seconds=time.monotonic() - started, running=True)
                first = again

    reminder = threading.Thread(target=remind, daemon=True)
    reminder.start()
    try:
        yield
    finally:
        finished.set()
        reminder.join()
    report(step=shown(name), seconds=time.monotonic() - started)


def run(
    step: str,
    command: Sequence[str],
    environment: Mapping[str, str],
    directory: Path,
    hint: Callable[[str], str] = lambda _output: "",
    name: str = "",
) -> str:
    """Returns the command's output. If the command fails, the error shows `name` instead of the command line,
    and the likely fix that `hint` returns for the output.
    """
    command_line = " ".join(command)
    say(f"{step}: {command_line}")
    try:
        result = subprocess.run(
            command,
            env=environment,
            cwd=directory,
            stdin=subprocess.DEVNULL,
            text=True,
            errors="replace",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
        )
    except FileNotFoundError:
        raise Refusal(f"there is no program `{command[0]}`." + hint(f"{command[0]}: not found")) from None
    if result.returncode:
        lines = result.stdout.strip().splitlines()
        first, last = SHOWN_LINES
        if len(lines) > first + last:
            lines = [*lines[:first], "...", *lines[-last:]]
        output = "".join(f"\n    {line}" for line in lines)
        raise Refusal(
            f"`{name or command_line}` exited with {result.returncode}." + hint(result.stdout) + output
        )
    return result.stdout
