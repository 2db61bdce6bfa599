"""Standard output and error: they survive their readers, and their hints name the environment."""

import contextlib
import os
import re
import sys
from collections.abc import Iterator
from typing import Any, TextIO

# Commands in printed hints. The lab has its own, and `new` and `app.inspect` have no environment.
_COMMAND = re.compile(r"\bbulkhead (?!lab\.|new\b|app\.inspect|--)(?=[a-z]+(?:\.[a-z]+)?\b)")
_environment: str | None = None


def work_on(environment: str) -> None:
    """Adds `--environment` to every command that is printed from now on."""
    global _environment
    _environment = environment


def typed_again(text: str, environment: str | None = None) -> str:
    """Adds `--environment` to the commands in the text. Default: the environment of `work_on`."""
    name = environment or _environment
    return _COMMAND.sub(f"bulkhead --environment {name} ", text) if name else text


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
