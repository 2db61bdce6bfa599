"""The builder's Python and pip, and a lock against a concurrent build."""

from __future__ import annotations

import contextlib
import fcntl
import os
import platform
import subprocess
import sys
import zlib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bulkhead.node.build_release.steps import say

INTERPRETER = "/usr/bin/python3"
DEBIAN_PYTHON = Path(INTERPRETER)
# Python never checks this bytecode: hosts cannot rewrite it, and a release's sources do not change.
COMPILE = ["-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash"]
# Not `compileall -j`: builds are reproducible, and bytecode can depend on what a process compiled before.
_PARTS = 4


def pip(home: Path, python: Path = DEBIAN_PYTHON) -> list[str]:
    """The builder's own pip; releases have none. Each Python version gets its own."""
    venv = home / f"pip-{version_of(python)}"
    if not (venv / "complete").exists():
        say("environment: preparing pip, once")
        subprocess.run([python, "-m", "venv", "--clear", str(venv)], check=True, stdout=sys.stderr)
        (venv / "complete").touch()
    return [str(venv / "bin/python"), "-m", "pip"]


def version_of(python: Path) -> str:
    if python == DEBIAN_PYTHON:
        return platform.python_version()
    return subprocess.run([python, "-V"], capture_output=True, text=True, check=True).stdout.split()[1]


def compile_all(place: Path, environment: Mapping[str, str], python: Path = DEBIAN_PYTHON) -> None:
    """Compiles bytecode and ignores errors: templates and files for other Pythons do not compile.

    The bytecode has relative paths, so it is the same in every release. Python corrects them on import."""
    say(f"bytecode: {place}")
    files = sorted(
        f"{directory}/{name}"
        for directory, _, names in os.walk(place)
        for name in names
        if name.endswith(".py")
    )
    parts = defaultdict(list)
    for file in map(os.fsencode, files):  # by name, so that a new file moves no other to another process
        parts[zlib.crc32(os.path.basename(file)) % _PARTS].append(file)

    def compile_part(part: int) -> None:
        subprocess.run(
            [str(python), *COMPILE, "-f", "-s", str(place.parent), "-i", "-"],
            input=b"\n".join(parts[part]),
            env=environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            check=False,
        )

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        list(pool.map(compile_part, parts))


@contextlib.contextmanager
def alone(path: Path) -> Iterator[None]:
    with open(path, "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
