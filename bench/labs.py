"""Labs of this version and of an earlier one, for benchmarks that compare the two."""

from __future__ import annotations

import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
HOSTS = {f"host{number}": f"198.18.0.1{number}" for number in (1, 2, 3)}

Lines = list[tuple[float, str]]  # output, with the seconds since the command started


@dataclass(frozen=True)
class Lab:
    checkout: Path
    project: Path

    def bulkhead(self, *arguments: str, check: bool = True) -> Lines:
        """Returns each line of output with its time, and an empty one for the exit. Exits if it fails."""
        started, lines = time.monotonic(), []
        environment = {**os.environ, "BULKHEAD_PROJECT": str(self.project), "PYTHONUNBUFFERED": "1"}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        with subprocess.Popen(
            [self.checkout / ".venv/bin/bulkhead", *arguments],
            cwd=self.project,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        ) as process:
            for line in itertools.chain(process.stdout or (), [""]):
                lines.append((round(time.monotonic() - started, 1), line.rstrip()))
                print("{:7.1f} {}".format(*lines[-1]), file=sys.stderr, flush=True)
        if check and process.returncode:
            sys.exit(f"`bulkhead {' '.join(arguments)}` of {self.checkout} exited with {process.returncode}.")
        return lines

    def write_hosts(self, tiers: Sequence[str], megabytes: int, on_last: Sequence[str] = ()) -> None:
        """Three hosts with all `tiers`. The last one is also the builder, and has the tiers `on_last`."""
        hosts = {name: {"ansible_host": ip, "node_memory_megabytes": megabytes} for name, ip in HOSTS.items()}
        groups = {tier: {"hosts": dict.fromkeys(HOSTS)} for tier in tiers}
        groups |= {tier: {"hosts": {"host3": None}} for tier in ("builders", *on_last)}
        self.write("hosts.yml", {"all": {"hosts": hosts, "children": groups}})

    def write(self, name: str, content: Mapping[str, Any]) -> None:
        """Writes a file of the lab's inventory."""
        file = self.project / "inventories/lab" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(content))


@contextmanager
def earlier_checkout(commit: str) -> Iterator[Path]:
    """A clone at the commit, in a temporary directory that also has room for projects."""
    if not shutil.which("podman") or os.geteuid():
        sys.exit("This needs root, and the lab's packages. To install them, run: scripts/host-packages")
    if subprocess.check_output(["podman", "ps", "--all", "--quiet", "--filter=name=bulkhead-"]):
        sys.exit("Another lab exists on this machine. Remove it first: bulkhead lab.down")
    with tempfile.TemporaryDirectory(prefix="bench-") as directory:
        earlier = Path(directory, "earlier")
        subprocess.run(["git", "clone", "--quiet", "--no-checkout", ROOT, earlier], check=True)
        if subprocess.run(["git", "-C", earlier, "checkout", "--quiet", commit], check=False).returncode:
            sys.exit(f"{commit} is not a commit of this repository.")
        try:
            for checkout in (earlier, ROOT):
                subprocess.run([checkout / "scripts/python-environment"], check=True)
            yield earlier
        finally:  # each version's lab points the tag `latest` at its own image
            subprocess.run(["scripts/with-environment", "lab", "lab/image/build"], cwd=ROOT, check=False)
