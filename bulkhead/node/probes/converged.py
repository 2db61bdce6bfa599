"""Keeps the record of each play on this host, and compares the host with it (ADR 41). Runs as root.

A record has a digest of the play's inputs, and a list of checks: [kind, subject, expected value].
"""

import contextlib
import functools
import grp
import hashlib
import json
import os
import pwd
import stat
import subprocess
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from bulkhead.node.files import replace
from bulkhead.node.processes import capture

RECORDS = Path("/var/lib/bulkhead/converged.json")
# A file for each path whose handlers may not have run (ADR 43). It names the run that changed the path.
UNAPPLIED = Path("/var/lib/bulkhead/unapplied")
COMMAND_SECONDS = 30
_PLAYS_AT_ONCE = 4
UNIT_PROPERTIES = "ActiveState,UnitFileState,NeedDaemonReload"
UNKNOWN = "cannot be read"  # never equals an expected value
NO_RECORD, OTHER_INPUTS = "no record", "changed settings or version"


def digest(content: str | bytes) -> str:
    return hashlib.sha256(content.encode() if isinstance(content, str) else content).hexdigest()


def result_of(code: int, output: str) -> str:
    """The value of a check of the kind `output of`. White space is ignored: a terminal changes line ends."""
    return f"{code} {digest(' '.join(output.split()))}"


def _run(command: str) -> subprocess.CompletedProcess[str]:
    return capture(
        ["/bin/sh", "-c", command],
        stdin=subprocess.DEVNULL,
        errors="replace",
        timeout=COMMAND_SECONDS,
        cwd="/",
    )


def _attributes(status: os.stat_result) -> str:
    owner, group = pwd.getpwuid(status.st_uid).pw_name, grp.getgrgid(status.st_gid).gr_name
    return f"{owner} {group} {stat.S_IMODE(status.st_mode):04o}"


def _file(path: str) -> str:
    status = os.lstat(path)
    is_regular = stat.S_ISREG(status.st_mode)
    return f"{_attributes(status)} {digest(Path(path).read_bytes())}" if is_regular else UNKNOWN


def _account(name: str) -> str:
    user = pwd.getpwnam(name)
    shadow = [line for line in Path("/etc/shadow").read_text().splitlines() if line.startswith(f"{name}:")]
    groups = sorted(os.getgrouplist(name, user.pw_gid))
    return digest(repr([tuple(user), shadow, groups, os.path.isdir(user.pw_dir)]))


def _output(command: str) -> str:
    result = _run(command)
    return result_of(result.returncode, result.stdout)


@functools.cache
def _packages() -> dict[str, str]:
    lines = _run("dpkg-query --show --showformat='${db:Status-Status} ${Package} ${Version}\\n'").stdout
    return {fields[1]: fields[2] for fields in map(str.split, lines.splitlines()) if fields[0] == "installed"}


@functools.cache
def _unit(name: str) -> dict[str, str]:
    command = ["systemctl", "show", f"--property={UNIT_PROPERTIES}", "--", name]
    lines = capture(command, timeout=COMMAND_SECONDS, check=True).stdout
    return dict(line.split("=", 1) for line in lines.splitlines())


OBSERVERS: dict[str, Callable[[str], str]] = {
    "file": _file,
    "directory": lambda path: _attributes(os.stat(path)) if os.path.isdir(path) else UNKNOWN,
    "path": lambda path: "present" if os.path.lexists(path) else "absent",
    "package": lambda name: _packages()[name],
    "user": _account,
    "group": lambda name: str(grp.getgrnam(name).gr_gid),
    "state of": lambda unit: _unit(unit)["ActiveState"],
    "enablement of": lambda unit: _unit(unit)["UnitFileState"] or "disabled",  # empty without such a unit
    "unit file of": lambda unit: _unit(unit)["NeedDaemonReload"],
    "output of": _output,
    "exit code of": lambda command: str(_run(command).returncode),
}


@functools.cache
def observe(kind: str, subject: str) -> str:
    try:
        return OBSERVERS[kind](subject)
    except (OSError, KeyError, subprocess.SubprocessError):  # KeyError: also for kinds that never pass
        return UNKNOWN


def difference(record: Mapping[str, Any] | None, inputs: str) -> str:
    """Why the play must run, or nothing."""
    if not record:
        return NO_RECORD
    if record["inputs"] != inputs:
        return OTHER_INPUTS
    unapplied = {unquote(mark.name) for mark in UNAPPLIED.glob("*")}
    for kind, subject, expected in record["checks"]:
        if subject in unapplied:
            return f"unapplied change of {subject}"
        if observe(kind, subject) != expected or expected == UNKNOWN:
            return f"{kind} {subject}"
    return ""


def main(request: Mapping[str, Any]) -> None:
    """Stores the records in `save`, and prints the difference for each play in `verify`. A check without an
    expected value gets the current one."""
    records = {}
    with contextlib.suppress(OSError, ValueError):  # without records, every play runs
        records = json.loads(RECORDS.read_text())
    for record in filter(None, request["save"].values()):
        for check in record["checks"]:
            check[2] = observe(check[0], check[1]) if check[2] is None else check[2]
    if request["save"]:
        replace(RECORDS, json.dumps(records | request["save"]), 0o600)
    plays = request["verify"]
    with ThreadPoolExecutor(min(_PLAYS_AT_ONCE, os.cpu_count() or 1)) as pool:
        differences = pool.map(difference, map(records.get, plays), plays.values())
    print(json.dumps(dict(zip(plays, differences, strict=True))))
