"""playbooks/failover.yml is a thin wrapper: tests the command that it runs and the result that it reports."""

import os
import subprocess
from pathlib import Path

import pytest

from bulkhead.config.places import FILES

# The stand-in for fab records its arguments and prints a preset output.
pytestmark = pytest.mark.real_programs
FAB = '#!/bin/sh\necho "$*" >> {room}/typed\ncat {room}/said\n'


@pytest.mark.parametrize(
    ("options", "arguments", "output", "changed"),
    [
        (
            ["--extra-vars", "failover_what=lb1 failover_drain_deadline=120"],
            "lb.failover lb1 --drain-deadline=120 --yes",
            "public1: all connections finished",
            1,
        ),
        (
            ["--extra-vars", "failover_operation=lb.failback"],
            "lb.failback --yes",
            "Every virtual IP is already on its owner. Nothing to do.",
            0,
        ),
        (["--check"], "lb.failover --dry-run", "Dry run: nothing was changed.", 1),
    ],
)
def test_playbook_runs_the_command(
    options: list[str], arguments: str, output: str, changed: int, tmp_path: Path
) -> None:
    (tmp_path / "fab").write_text(FAB.format(room=tmp_path))
    (tmp_path / "fab").chmod(0o755)
    (tmp_path / "said").write_text(output)
    result = subprocess.run(
        ["ansible-playbook", "playbooks/failover.yml", "--inventory", "localhost,", *options],
        cwd=FILES,
        env={
            **os.environ,
            "PATH": f"{tmp_path}:{os.environ['PATH']}",
            "ANSIBLE_STRATEGY": "linear",
            "ANSIBLE_HOME": str(tmp_path / "ansible"),
        },
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    assert (tmp_path / "typed").read_text() == f"{arguments}\n"
    assert f"changed={changed} " in result.stdout
