"""Runs an application command as a child process."""

from __future__ import annotations

import contextlib
import os
import select
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence

POLL_SECONDS = 1.0
BACKGROUND = {"BULKHEAD_BACKGROUND": "1"}  # tells bulkhead_startup.py that a process serves no requests


def program_of(arguments: Sequence[str], environment: Mapping[str, str]) -> str:
    """The path of the program. Exits with a message if it is not found."""
    path = environment.get("PATH", os.defpath)
    if program := shutil.which(arguments[0], path=path):
        return program
    sys.exit(f"the release has no program {arguments[0]!r} ({path}); correct `command` in the description")


class Command:
    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        self._pid = 0
        self._terminated = False
        self.stopped = False  # by systemd
        signal.signal(signal.SIGTERM, lambda *_: self._stop())
        program = program_of(arguments, environment)
        environment = {**environment, **BACKGROUND}
        self._process = subprocess.Popen([program, *arguments[1:]], env=environment, start_new_session=True)
        self._pid = self._process.pid
        if self.stopped:
            self.end()

    def _stop(self) -> None:
        self.stopped = True
        self.end()

    def end(self) -> None:
        """Sends SIGTERM only once: Celery and others exit immediately on a second signal."""
        if self._pid and not self._terminated:
            self._terminated = True
            self._process.terminate()

    def kill(self) -> None:
        """Kills the command's process group."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._pid, signal.SIGKILL)

    def wait(self, poll: Callable[[float], None]) -> int:
        """Returns the exit code, or the negated signal number. Calls `poll` once a second with the elapsed
        time."""
        started = time.monotonic()
        handle = os.pidfd_open(self._pid)
        try:
            while not select.select([handle], [], [], POLL_SECONDS)[0]:
                poll(time.monotonic() - started)
        finally:
            os.close(handle)
        code = self._process.wait()
        self.kill()  # any remaining child processes
        return code


def describe_exit(code: int) -> str:
    if code >= 0:
        return f"exited with {code}"
    try:
        return f"was killed by {signal.Signals(-code).name}"
    except ValueError:
        return f"was killed by signal {-code}"
