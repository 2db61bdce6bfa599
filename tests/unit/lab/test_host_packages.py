"""scripts/host-packages on machines that cannot run the lab: one error line and no changes."""

import os
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.skipif(os.getuid() != 0, reason="a bind mount needs root")
@pytest.mark.parametrize(
    ("path", "content", "volumes", "reason"),
    [
        (
            "/etc/os-release",
            'ID=fedora\nVERSION_ID=42\nPRETTY_NAME="Fedora 42"\n',
            "",
            "it needs Debian 12 or 13, not Fedora 42.",
        ),
        (
            "/proc/meminfo",
            "MemAvailable:    1048576 kB\n",
            "",
            "the hosts need 6144 MiB of free memory, and 1024 are free.",
        ),
        (
            "/proc/meminfo",
            "MemAvailable:    8388608 kB\n",
            "yes",
            "the hosts need 10240 MiB of free memory, and 8192 are free.",
        ),
    ],
    ids=["another distribution", "too little memory", "too little for filers"],
)
def test_unsuitable_machine_is_refused_in_one_line(
    path: str, content: str, volumes: str, reason: str, tmp_path: Path
) -> None:
    replacement = tmp_path / "replacement"
    replacement.write_text(content)
    # Copy the program to a project without a lab: it does not check again for what already exists.
    program = tmp_path / "scripts/host-packages"
    program.parent.mkdir()
    program.write_text((ROOT / "scripts/host-packages").read_text())
    result = subprocess.run(
        ["unshare", "--mount", "sh", "-c", f"mount --bind {replacement} {path} && bash {program} check"],
        capture_output=True,
        env={**os.environ, "VOLUMES": volumes},
        text=True,
        check=False,
    )
    assert result.returncode == 3
    assert result.stdout == ""
    [line] = result.stderr.splitlines()
    assert line.startswith("This machine cannot run the lab: ")
    assert reason in line
