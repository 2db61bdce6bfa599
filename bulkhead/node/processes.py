"""Runs the host's commands."""

from __future__ import annotations

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any


def capture(
    command: Sequence[str | Path], *, check: bool = False, **options: Any
) -> subprocess.CompletedProcess[str]:
    """Returns the command's exit code and output, as text. `options` are those of subprocess.run()."""
    return subprocess.run(command, capture_output=True, text=True, check=check, **options)
