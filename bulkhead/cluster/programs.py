"""Runs the programs of bulkhead/node on a host: those with a launcher, and probes.

Both run from this version's archive, whichever version the host has installed (ADR 54). Restricted keys only
name them to the installed node/access/entry.py.

The first argument of every call is the runner: `Connections` to read, `Actions` to change a host under the
lock. Arguments are quoted for the shell.
"""

import json
import posixpath
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from bulkhead.cluster import archive
from bulkhead.cluster.connections import COMMAND_TIMEOUT_SECONDS, Result
from bulkhead.config.inventory import Host
from bulkhead.config.role import is_restricted
from bulkhead.node.errors import BUSY
from bulkhead.node.versions import LAUNCHERS
from bulkhead.node.waiting import poll_until

AS_POSTGRES = "cd / && runuser -u postgres --"
POLL_SECONDS = 1.0


class Runner(Protocol):
    def run(
        self, host: Host, command: str, *, input: str | None = ..., timeout_seconds: float, check: bool = ...
    ) -> Result: ...


class Program(str):
    """The path of a launcher, given its name. Hints show this path; operations run command()."""

    def __new__(cls, name: str) -> Program:
        return super().__new__(cls, posixpath.join(LAUNCHERS, name))

    def of(self, suffix: str) -> Program:
        """The launcher that works for the application with this suffix."""
        return Program(self + suffix)

    def argv(self, *arguments: object) -> list[str]:
        """Exits with 127 on a host without the launcher."""
        return [*archive.interpreter(), self, *map(str, arguments)]

    def command(self, *arguments: object) -> str:
        if is_restricted():
            return shlex.join([posixpath.basename(self), *map(str, arguments)])
        return shlex.join(self.argv(*arguments))

    def as_root(self, *arguments: object) -> str:
        """For `Connections.follow`, which adds no sudo."""
        return self.command(*arguments) if is_restricted() else f"sudo -n -- {self.command(*arguments)}"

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
    """A program of bulkhead/node/probes. It reads JSON from standard input."""

    name: str
    prefix: str = ""  # shell text, such as AS_POSTGRES

    def command(self, *arguments: object) -> str:
        if is_restricted():
            return shlex.join([self.name, *map(str, arguments)])
        argv = [*archive.interpreter(), self.name, *map(str, arguments)]
        return f"{self.prefix} {shlex.join(argv)}".lstrip()

    def run(
        self,
        runner: Runner,
        host: Host,
        *arguments: object,
        secrets: Mapping[str, object] | None = None,
        seconds: float,
        check: bool = True,
    ) -> Result:
        """`secrets` reach the probe's main() on standard input, so they appear on no command line."""
        request = json.dumps(dict(secrets or {}))
        return runner.run(host, self.command(*arguments), input=request, timeout_seconds=seconds, check=check)

    def json(self, runner: Runner, host: Host, *arguments: object, seconds: float) -> Any:
        return json.loads(self.run(runner, host, *arguments, seconds=seconds).stdout)


def last_line(output: str) -> str:
    """The last line of a failed program's output, which has the reason."""
    return (output.strip().splitlines() or ["no output"])[-1]
