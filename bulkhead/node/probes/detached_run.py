"""The main process of a detached run (release/runs.py): runs its command, and records the outcome."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path
from typing import Any

from bulkhead.node.application.command import Command, describe_exit
from bulkhead.node.files import replace, sync_directory
from bulkhead.node.notify import notify

KILL_SECONDS = 10  # between SIGTERM and SIGKILL
AS_ERROR = "<3>"  # the journal takes this prefix as the line's priority


def main(request: dict[str, Any]) -> None:
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    file = Path(os.environ["STATE_DIRECTORY"], f"{request['id']}.json")
    release, started = request["release"], time.time()
    record = {"command": request["command"], "release": release, "started": started, "state": "running"}
    _save(file, record | dict.fromkeys(("seconds", "code", "outcome")))
    print(f"starting the command, in release {release}", flush=True)
    try:
        command = Command(request["command"], request["environment"])
    except OSError as error:  # such as a script without #!
        file.unlink()
        raise SystemExit(f"{AS_ERROR}the command cannot be run: {error.strerror}") from None
    notify(READY=1)
    code = _wait(command)
    seconds = round(time.time() - started, 1)
    outcome = f"{'was stopped, and ' if command.stopped else ''}{describe_exit(code)}"
    print(f"{AS_ERROR if code else ''}the command {outcome} after {seconds:g} s", flush=True)
    state = "stopped" if command.stopped else "finished"
    _save(file, record | {"state": state, "seconds": seconds, "code": code, "outcome": outcome})


def _wait(command: Command) -> int:
    stopped_at = 0.0

    def supervise(seconds: float) -> None:
        nonlocal stopped_at
        if not command.stopped:
            stopped_at = seconds
        elif seconds > stopped_at + KILL_SECONDS:
            command.kill()

    return command.wait(supervise)


def _save(file: Path, record: dict[str, Any]) -> None:
    replace(file, json.dumps(record), 0o600)
    sync_directory(file.parent)
