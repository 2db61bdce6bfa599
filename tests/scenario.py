"""Helpers for several Molecule scenarios. They run on the controller, in the scenario's environment."""

import os
import subprocess
import time
from collections.abc import Callable, Collection, Iterable
from typing import Any

import pytest

from bulkhead.config.places import project
from bulkhead.node.waiting import poll_until

CONVERGE_SECONDS = 900
# `make soak`: many rounds and seeds, large sizes, and cases that another test covers.
SOAK = os.environ.get("BULKHEAD_PROOF") == "soak"
# `make prove` or `make soak`: every documented promise.
LONG = SOAK or os.environ.get("BULKHEAD_PROOF") == "long"
# Marks instead of a skip inside the test, which would still spend time on the test's fixtures.
only_long = pytest.mark.skipif(not LONG, reason="in the long form (make prove)")
only_soak = pytest.mark.skipif(not SOAK, reason="in make soak")


def shortened(
    cases: Iterable[Any], short: Collection[Any], others: pytest.MarkDecorator = only_long
) -> list[Any]:
    """The cases of a test. Those that are not in `short` get the mark `others`."""
    return [case if case in short else pytest.param(case, marks=others) for case in cases]


def wait_until(
    condition: Callable[[], object], seconds: float, what: str, *, poll_seconds: float = 0.2
) -> float:
    """Waits for the condition and returns the seconds it took. Fails the test on timeout."""
    started = time.monotonic()
    assert poll_until(condition, seconds=seconds, poll_seconds=poll_seconds), (
        f"{what}: not within {seconds:.0f} s"
    )
    return time.monotonic() - started


def stays(condition: Callable[[], object], seconds: float, what: str) -> None:
    """Polls the condition for this long, and fails as soon as it is false."""
    failed = poll_until(lambda: not condition(), seconds=seconds, poll_seconds=0.05)
    assert not failed, f"not for {seconds:.0f} s: {what}"


def converge(name: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs the scenario's play again and returns the result without checking it."""
    command = ["ansible-playbook", str(project() / f"molecule/{name}/converge.yml"), *arguments]
    return subprocess.run(
        command, cwd=project(), capture_output=True, text=True, timeout=CONVERGE_SECONDS, check=False
    )


def end_old_logins(group: str, role: str) -> None:
    """Does the same as the play old_logins of `bulkhead converge`."""
    arguments = f"name={role} tasks_from=old_logins.yml"
    command = ["ansible", group, "--module-name", "include_role", "--args", arguments]
    result = subprocess.run(command, cwd=project(), capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout
