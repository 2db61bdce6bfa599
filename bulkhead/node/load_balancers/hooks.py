"""Runs a script that calls a provider's API."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from bulkhead.node.load_balancers.cloud import CloudError

LONGEST_MESSAGE = 300


def run_hook(
    script: Path,
    arguments: Sequence[str],
    secrets: Mapping[str, object],
    seconds: float,
    expected: Sequence[int] = (0,),
) -> tuple[int, str]:
    """Returns the exit code and output. Raises CloudError, without the secrets, for an unexpected code."""
    environment = {name: str(value) for name, value in secrets.items()}
    try:
        process = subprocess.Popen(
            [script, *arguments],
            env={**os.environ, **environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            errors="replace",
            start_new_session=True,
        )
    except (OSError, ValueError) as error:
        raise CloudError(f"cannot run {script}: {error}") from None
    with process:
        try:
            output, errors = process.communicate(timeout=seconds)
        except subprocess.TimeoutExpired:
            # Its children too: a late call could undo the work of another host.
            os.killpg(process.pid, signal.SIGKILL)
            raise CloudError(f"`{arguments[0]}` did not finish within {seconds} s") from None
    if process.returncode in expected:
        return process.returncode, output
    output = errors.strip() or output.strip() or "no output"
    for secret in sorted(filter(None, environment.values()), key=len, reverse=True):
        output = output.replace(secret, "***")
    reason = output.splitlines()[-1][:LONGEST_MESSAGE]
    raise CloudError(f"`{arguments[0]}` exited with {process.returncode}: {reason}")
