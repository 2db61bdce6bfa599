"""The Python of a release: Debian's, or one from conda-forge that becomes part of the release."""

from __future__ import annotations

import os
import platform
import shutil
from collections.abc import Mapping
from pathlib import Path

from bulkhead.node.build_release import conda, tools
from bulkhead.node.build_release.steps import run

UNUSED = (
    *("share", "man", "conda-meta", "compiler_compat", "*-conda-linux-gnu", "lib/*.a", "lib/tcl*", "lib/tk*"),
    *(f"lib/python3.*/{name}" for name in ("test", "idlelib", "config-*/*.a")),
)
# Its own defaults are paths on the builder.
SITE = """\
import os

os.environ.setdefault("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt")
os.environ.setdefault("PYTHONTZPATH", "/usr/share/zoneinfo")
os.environ.setdefault("TERMINFO_DIRS", "/usr/share/terminfo")
"""


def chosen(home: Path, wanted: str, environment: Mapping[str, str]) -> Path:
    """The interpreter for `application.python`."""
    if f"{platform.python_version()}.".startswith(f"{wanted}.") or not wanted:
        return tools.DEBIAN_PYTHON
    # Not the free-threaded build, for which few packages have wheels.
    minor = int(wanted.split(".")[1])
    build = "*_cpython" if minor < 13 else f"*_cp3{minor}"
    return conda.program(home, "python", wanted, environment, build, _prepare) / "bin/python3"


def _prepare(prefix: Path) -> None:
    for path in [path for pattern in UNUSED for path in prefix.glob(pattern)]:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink(missing_ok=True)
    # Its other programs would hide Debian's.
    for path in (prefix / "bin").iterdir():
        if not path.name.startswith("python"):
            path.unlink()
    library = next(prefix.glob("lib/python3.*/os.py")).resolve().parent
    (library / "sitecustomize.py").write_text(SITE)
    # The bundled bytecode depends on file timestamps, which releases do not keep.
    tools.compile_all(library, {"PYTHONHASHSEED": "0"}, prefix / "bin/python3")


def bundle(interpreter: Path, tree: Path, environment: Mapping[str, str]) -> None:
    """Copies an interpreter from conda-forge into the release, and points its environment there."""
    if interpreter == tools.DEBIAN_PYTHON:
        return
    prefix, copy = interpreter.parents[1], tree / "python"
    run("copy", ["cp", "--archive", "--reflink=auto", str(prefix), str(copy)], environment, tree)
    configuration = tree / "venv/pyvenv.cfg"
    configuration.write_text(configuration.read_text().replace(str(prefix), str(copy)))
    for link in (tree / "venv/bin").iterdir():
        if link.is_symlink() and link.readlink().is_relative_to(prefix):
            target = copy / link.readlink().relative_to(prefix)
            link.unlink()
            link.symlink_to(os.path.relpath(target, link.parent))
