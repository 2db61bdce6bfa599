"""Detached runs of `bulkhead app.run`. Each is a transient unit, APP-run-ID@RELEASE.service.

That name gives it the application's sandbox (roles/release/templates/sandbox.conf.j2). Its main process is
probes/detached_run.py.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import tempfile
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.node import launch
from bulkhead.node.application.gates import PAUSED
from bulkhead.node.application.memory_use import slice_of
from bulkhead.node.errors import Refusal
from bulkhead.node.processes import capture
from bulkhead.node.release import host, marks, systemd
from bulkhead.node.release.application import for_command
from bulkhead.node.release.host import ApplicationHost

TRANSIENT = Path("/run/systemd/transient")  # has a unit's file until it stops, because of --collect
STATE = Path("/var/lib")
KEPT = 20  # records of finished runs
FIELDS = ("command", "release", "started", "seconds", "code", "outcome")

Record = dict[str, Any]


def name_of(application: str, run: str) -> str:
    """Its name in the logs."""
    return f"{application}-run-{run}"


def running(node: ApplicationHost) -> dict[str, str]:
    """The release of each running run, by ID. It does not call systemd, because `status` waits for it."""
    pattern = re.compile(rf"{name_of(node.application, '([0-9a-f]{8})')}@(\w+)\.service")
    units = (pattern.fullmatch(file.name) for file in sorted(TRANSIENT.glob("*.service")))
    return {unit[1]: unit[2] for unit in units if unit}


def start(node: ApplicationHost, run: str, arguments: Sequence[str], release: str | None) -> None:
    """Returns once the command runs. The caller holds the lock, so no prune or pause can miss it."""
    is_closed = node.current and (node.releases / node.current / marks.STALE).exists()
    if is_closed or (node.runtime / PAUSED).exists():
        raise Refusal("a deploy has stopped the application here; run: bulkhead status")
    options = for_command(node, release)
    environment = {"PYTHONUNBUFFERED": "1", **options["env"]}
    release = options["cwd"].parent.name
    program = str(options["cwd"] / arguments[0]) if "/" in arguments[0] else arguments[0]
    if not shutil.which(program, path=environment["PATH"]):
        raise Refusal(f"release {release} has no program {arguments[0]}")
    for old in [record for record in records(node) if record["state"] != "running"][:-KEPT]:
        (_directory(node) / f"{old['id']}.json").unlink()
    # On a command line or in a property, every user could read these, and systemd would expand $ and %.
    with tempfile.NamedTemporaryFile("w", dir=host.RUNTIME, prefix="bulkhead-run-") as request:
        json.dump({"id": run, "release": release, "command": arguments, "environment": environment}, request)
        request.flush()
        properties = {
            "Type": "notify",
            "User": node.application,
            "Group": node.application,
            **({"SupplementaryGroups": " ".join(node.groups)} if node.groups else {}),
            "WorkingDirectory": options["cwd"],
            "StandardInput": f"file:{request.name}",  # systemd opens it as root
            "StandardOutput": "journal",
            "StateDirectory": f"{node.application}/runs",
            "KillMode": "mixed",
            "TimeoutStopSec": 30,  # the program kills the command earlier
            "OOMPolicy": "continue",
        }
        result = capture(_systemd_run(node, run, release, properties))
    if result.returncode:
        logs = f"bulkhead logs --unit {name_of(node.application, run)}"
        raise Refusal(f"the command did not start ({' '.join(result.stderr.split())}); run: {logs}")


def _systemd_run(node: ApplicationHost, run: str, release: str, properties: Mapping[str, Any]) -> list[str]:
    return [
        *("systemd-run", "--quiet", "--collect", f"--unit={_unit(node, run, release)}"),
        f"--description={node.application} run {run}",
        f"--slice={slice_of(node.application)}",
        *(f"--property={name}={value}" for name, value in properties.items()),
        *launch.command("detached_run"),
    ]


def stop(node: ApplicationHost, only: Iterable[str] | None = None) -> None:
    """Stops these runs, or all, and waits until they have exited."""
    releases = running(node)
    if runs := [run for run in (releases if only is None else only) if run in releases]:
        # It fails for a run that has just finished.
        systemd.systemctl("stop", *(_unit(node, run, releases[run]) for run in runs), check=False)
        print(f"stopped the detached runs {' '.join(runs)}", flush=True)


def records(node: ApplicationHost) -> list[Record]:
    """The running and the last finished runs, oldest first."""
    alive = running(node)  # first: a run records its outcome before its unit disappears
    listed = []
    for file in _directory(node).glob("*.json"):
        with contextlib.suppress(OSError, ValueError, KeyError, TypeError):  # the application can write here
            with open(os.open(file, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), encoding="utf-8") as stream:
                stored = json.load(stream)
            state = stored["state"]
            if state == "running" and file.stem not in alive and file.stem not in running(node):
                state = "interrupted"
            fields = {name: stored[name] for name in FIELDS}
            listed.append({"id": file.stem, "state": state, **fields, "started": float(stored["started"])})
    return sorted(listed, key=lambda record: record["started"])


def _unit(node: ApplicationHost, run: str, release: str) -> str:
    return f"{name_of(node.application, run)}@{release}.service"


def _directory(node: ApplicationHost) -> Path:
    return STATE / node.application / "runs"
