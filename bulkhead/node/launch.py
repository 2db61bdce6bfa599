"""Starts a program or probe of this version, whichever version is installed.

python3 -I DIRECTORY /usr/local/lib/bulkhead/NAME ARGUMENT...   the program of that launcher
python3 -I DIRECTORY PROBE ARGUMENT... < JSON                   a module of probes/; main() gets the JSON
"""

from __future__ import annotations

import importlib
import json
import os
import sys
from pathlib import Path

from bulkhead.node import instance

NODE = Path(__file__).parent
ROOT = NODE.parents[1]
INSTALLED = "/usr/local/lib/bulkhead/installed"  # as in versions.py, which is slow to import
CONVERGED = "/var/lib/bulkhead/format"  # every converged host has this file
NOT_FOUND = 127  # the shell's exit code for an unknown command


def module_of(name: str) -> str | None:
    """The module of the program with this name, such as `haproxy-marks`."""
    stem = name.removesuffix(".py").replace("-", "_")
    files = [*NODE.glob(f"{stem}/commands.py"), *NODE.glob(f"*/{stem}.py")]
    programs = (file for file in files if file.parent.name != "probes")
    return next((".".join(file.relative_to(ROOT).with_suffix("").parts) for file in programs), None)


def command(launcher: str) -> list[str]:
    """The command that runs a launcher's program in the caller's version."""
    return [sys.executable, "-I", str(ROOT), launcher]


def main() -> int | None:
    del sys.argv[0]
    name = sys.argv[0]
    if not os.path.isabs(name):
        importlib.import_module(f"bulkhead.node.probes.{name}").main(json.load(sys.stdin))
        return None
    if not os.path.exists(name):  # so its settings are missing too
        print(f"{name}: not found", file=sys.stderr)
        return NOT_FOUND
    module = module_of(os.path.basename(name))
    if module is None:
        program, _, application = os.path.basename(name).rpartition("-")
        module, instance.SUFFIX = module_of(program), f"-{application}"
    code: int | None = importlib.import_module(str(module)).main(sys.argv[1:])
    return code
