"""The archive of bulkhead/node, which is the only way that code reaches a host (ADR 54)."""

import functools
import shlex
from dataclasses import dataclass

from bulkhead.node import versions
from bulkhead.node.launch import CONVERGED, NODE, ROOT

PYTHON = "/usr/bin/python3"
RECEIVE = f"{PYTHON} -I -"  # reads the result of upload()
MAIN = "from bulkhead.node.launch import main\n\nraise SystemExit(main())\n"
# Also keeps out any other package of this name: an application may itself depend on Bulkhead.
PACKAGE = '''\
"""Locks this version for the life of the process, so that no converge removes it."""

import fcntl
import os

try:
    fcntl.flock(os.open(os.path.dirname(__path__[0]), os.O_RDONLY), fcntl.LOCK_SH | fcntl.LOCK_NB)
except OSError:
    pass
'''

# Precedes every command that runs from the archive, and reports on standard error.
GUARD = """\
[ {installed} -ef {permanent} ] || [ ! -e {converged} ] || echo "{outdated}" >&2
[ -d {directory} ] && exit
if [ -d {volatile} ]; then echo "{in_memory}"; else echo "{missing}"; fi >&2
exit {code}"""
OUTDATED, IN_MEMORY, MISSING = (
    f"bulkhead-programs: {state}" for state in ("outdated", "volatile", "missing")
)
NOT_STARTED = 78  # the guard's exit code


@functools.cache
def files() -> versions.Files:
    modules = {str(path.relative_to(ROOT)): path.read_text("utf-8") for path in NODE.rglob("[!.]*.py")}
    return {**modules, "__main__.py": MAIN, "bulkhead/__init__.py": PACKAGE}


@functools.cache
def digest() -> str:
    return versions.digest_of(files())


def directory() -> str:
    """This version's directory on a host."""
    return str(versions.VERSIONS / digest())


def volatile_directory() -> str:
    return str(versions.VOLATILE / digest())


def interpreter() -> list[str]:
    """The start of a command that runs from this version (node/launch.py)."""
    return [PYTHON, "-I", directory()]


@functools.cache
def upload(action: str) -> str:
    """A program that contains the archive and calls `store` or `install` of node/versions.py.

    If only a part of it arrives, it changes nothing: the call is its last statement.
    """
    source = files()["bulkhead/node/versions.py"]
    return f"__name__ = 'versions'\nexec({source!r})\n{action}({digest()!r}, {versions.pack(files())!r})\n"


def verification() -> str:
    """A shell command that prints digest() if this version is installed and intact."""
    script = f"{directory()}/bulkhead/node/versions.py"
    return f"[ {versions.INSTALLED} -ef {directory()} ] && {PYTHON} -I {script}"


def guarded(command: str, place: str) -> str:
    """The command for a host that should have this version in `place`. It does not start without it."""
    guard = GUARD.format(
        installed=versions.INSTALLED,
        permanent=directory(),
        volatile=volatile_directory(),
        directory=place,
        converged=CONVERGED,
        outdated=OUTDATED,
        in_memory=IN_MEMORY,
        missing=MISSING,
        code=NOT_STARTED,
    )
    # One line, in `sh`, because the login shell may be another.
    script = shlex.quote("; ".join(guard.splitlines()))
    return f"sh -c {script} || exit; {command.replace(directory(), place)}"


@dataclass(frozen=True)
class Report:
    """What the guard has found."""

    stderr: bytes  # of the command itself
    is_outdated: bool  # another version has converged the host
    is_missing: bool
    is_in_memory: bool

    @classmethod
    def parse(cls, stderr: bytes) -> Report:
        lines = [f"{line}\n".encode() for line in (OUTDATED, MISSING, IN_MEMORY)]
        states = [line in stderr for line in lines]
        for line in lines:
            stderr = stderr.replace(line, b"", 1)
        return cls(stderr, *states)
