"""Runs the programs of bulkhead/node on a host: those that roles install, and probes.

The first argument of every call is the runner: `Connections` to read, `Actions` to change a host under the
lock. Arguments are quoted for the shell.
"""

from __future__ import annotations

import json
import posixpath
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from bulkhead.cluster.connections import COMMAND_TIMEOUT_SECONDS, Result
from bulkhead.cluster.waiting import poll_until
from bulkhead.config.inventory import Host
from bulkhead.node import probes
from bulkhead.node.errors import BUSY

DIRECTORY = "/usr/local/lib/bulkhead"
AS_POSTGRES = "cd / && runuser -u postgres -- python3 -"
NOT_INSTALLED = 127  # the shell's exit code for an unknown command
POLL_SECONDS = 1.0


class Runner(Protocol):
    def run(
        self, host: Host, command: str, *, input: str | None = ..., timeout_seconds: float, check: bool = ...
    ) -> Result: ...


class Program(str):
    """The path of an installed program, given its name."""

    def __new__(cls, name: str) -> Program:
        return super().__new__(cls, posixpath.join(DIRECTORY, name))

    def of(self, suffix: str) -> Program:
        """The launcher that works for the application with this suffix."""
        return Program(self + suffix)

    def command(self, *arguments: object) -> str:
        return shlex.join([self, *map(str, arguments)])

    def run(
        self,
        runner: Runner,
        host: Host,
        *arguments: object,
        input: str | None = None,
        seconds: float = COMMAND_TIMEOUT_SECONDS,
        check: bool = True,
    ) -> Result:
        return runner.run(host, self.command(*arguments), input=input, timeout_seconds=seconds, check=check)

    def json(
        self, runner: Runner, host: Host, *arguments: object, seconds: float = COMMAND_TIMEOUT_SECONDS
    ) -> Any:
        return json.loads(self.run(runner, host, *arguments, seconds=seconds).stdout)

    def run_when_idle(
        self, runner: Runner, host: Host, *arguments: object, input: str | None = None, seconds: float
    ) -> Result:
        """Retries while another run of the program is active. The caller checks the exit code."""
        return poll_until(
            lambda: self.run(runner, host, *arguments, input=input, seconds=seconds, check=False),
            lambda result: result.code != BUSY,
            seconds=seconds,
            poll_seconds=POLL_SECONDS,
        )


@dataclass(frozen=True)
class Probe:
    """A program of bulkhead/node/probes, which `interpreter` reads from standard input."""

    name: str
    interpreter: str = "python3 -"

    @property
    def source(self) -> str:
        return probes.source(self.name)

    def command(self, *arguments: object) -> str:
        return " ".join([self.interpreter, *(shlex.quote(str(argument)) for argument in arguments)])

    def run(
        self,
        runner: Runner,
        host: Host,
        *arguments: object,
        secrets: Mapping[str, object] | None = None,
        seconds: float,
        check: bool = True,
    ) -> Result:
        """`secrets` go to the probe's main() with its source, so they appear on no command line."""
        source = self.source if secrets is None else probes.with_secrets(self.name, secrets)
        return runner.run(host, self.command(*arguments), input=source, timeout_seconds=seconds, check=check)

    def json(self, runner: Runner, host: Host, *arguments: object, seconds: float) -> Any:
        return json.loads(self.run(runner, host, *arguments, seconds=seconds).stdout)


def last_line(output: str) -> str:
    """The last line of a failed program's output, which has the reason."""
    return (output.strip().splitlines() or ["no output"])[-1]
