"""Collects, during an Ansible run, the checks that let a later converge skip a play (ADR 41).

Ansible's plugins write them into a directory that `bulkhead converge` names and then reads.
"""

import json
import os
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

VARIABLE = "BULKHEAD_RECORDING"  # in Ansible's environment: the directory
INPUTS = "inputs.json"  # from preflight: the plays, with a digest for each of their hosts
FINISHED = "finished.json"  # the unreachable hosts; missing if a task failed, or the run was partial
UNCOVERED = "always runs:"  # the kind for a task that no check can replace
CHANGED = "confirm the last change:"  # the kind for a task that had work, so what the play saw is no baseline


class Check(NamedTuple):
    kind: str  # a key of OBSERVERS in node/probes/converged.py
    subject: str
    expected: str | None = None  # None: the value at the end of this run


END_OF_PLAY = Check("end of", "play")  # the evidence that a host has run all tasks and handlers
_PART = "part for"  # the kind that starts the checks of an additional application


def part(play: str, application: str) -> str:
    """The name under which a play's tasks for an additional application are recorded and skipped."""
    return f"{play} for {application}"


def start_part(play: str, host: str, application: str) -> None:
    """The play's checks on this host belong to the application's part, until `end_part`."""
    add(play, host, [Check(_PART, application)])


def end_part(play: str, host: str) -> None:
    add(play, host, [END_OF_PLAY, Check(_PART, "")])


def marks_flag(run: Path, host: str) -> Path:
    """The file in Ansible's temporary directory that exists while the host has marks of this run (ADR 43)."""
    return run / f"bulkhead-marks-{quote(host, safe='')}"


def directory() -> Path | None:
    """None unless this run is being recorded."""
    return Path(os.environ[VARIABLE]) if os.environ.get(VARIABLE) else None


def _file(place: Path, host: str) -> Path:
    return place / f"{quote(host, safe='')}.checks"


def add(play: str, host: str, checks: Iterable[Check]) -> None:
    if (place := directory()) and (listed := list(checks)):
        with _file(place, host).open("ab", buffering=0) as file:  # one write, as several processes append
            file.write(json.dumps([play, listed]).encode() + b"\n")


def take(place: Path, host: str) -> dict[str, list[Check]]:
    """Returns the host's checks by play, and removes them."""
    plays = read(place, host)
    _file(place, host).unlink(missing_ok=True)
    return plays


def read(place: Path, host: str) -> dict[str, list[Check]]:
    """Returns the host's checks by play or part. The last known value of a subject wins."""
    file = _file(place, host)
    plays: dict[str, dict[tuple[str, str], Check]] = {}
    current: dict[str, str] = {}  # by play: its part that has started
    for play, rows in map(json.loads, file.read_text().splitlines() if file.exists() else ()):
        for check in map(Check._make, rows):
            checks = plays.setdefault(current.get(play, play), {})
            if check.kind == _PART:
                current[play] = part(play, check.subject) if check.subject else play
            elif check.expected is not None or check[:2] not in checks:
                checks[check[:2]] = check
    return {play: list(checks.values()) for play, checks in plays.items()}
