"""The error for a build that runs out of memory. Containers enforce no limit, so systemd is a stub."""

import os
import subprocess
from pathlib import Path

import pytest

from bulkhead.cluster.connections import Result
from bulkhead.config.inventory import Host
from bulkhead.operations.releases.build.unit import command_line, memory_error

BUILDER = Host("builder1", "", "", {})


def failed_unit(directory: Path, state: str) -> Result:
    stubs = {
        "systemd-run": "printf 'unfinished line' >&2; exit 1",
        "systemctl": f"[ $1 != show ] || printf '{state}'",
    }
    for name, script in stubs.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    process = subprocess.run(
        ["sh", "-c", command_line(BUILDER, ["true"], 60)],
        env={"PATH": f"{directory}:{os.environ['PATH']}"},
        input="",
        capture_output=True,
        text=True,
        check=False,
    )
    return Result(process.stdout, process.stderr, process.returncode)


@pytest.mark.parametrize(("limit", "shown"), [("1342177280", "1280 MB"), ("infinity", "out of memory")])
def test_out_of_memory_error_names_the_limit_and_its_variable(tmp_path: Path, limit: str, shown: str) -> None:
    result = failed_unit(tmp_path, f"Result=oom-kill\\nMemoryMax={limit}\\n")
    error = memory_error(BUILDER, "the build failed", result)
    assert error
    assert shown in error.message
    assert "builder_memory_megabytes" in error.hint


def test_other_failures_keep_their_output(tmp_path: Path) -> None:
    result = failed_unit(tmp_path, "Result=exit-code\\nMemoryMax=1342177280\\n")
    assert result == Result("", "unfinished line", 1)
    assert memory_error(BUILDER, "the build failed", result) is None
