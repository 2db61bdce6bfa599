"""Finds what on this host may still use a login that a rotation has replaced.

A rotation renames all of the application's users at once, so the database's user stands for them.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from bulkhead.node.application.service_environment import read
from bulkhead.node.errors import Refusal
from bulkhead.node.release import settings, systemd
from bulkhead.node.release.host import ApplicationHost
from bulkhead.node.release.services import Pool
from bulkhead.node.waiting import attempts

VARIABLE = "DATABASE_USER"
POLL_SECONDS = 1
CLOCK_ERROR_SECONDS = 1  # between a file's time and a process's, which come from different clocks


@dataclass(frozen=True)
class Process:
    pid: int
    unit: str
    started: float
    login: str | None  # in its initial environment, which setproctitle overwrites


def require_current(node: ApplicationHost, login: str, seconds: float) -> None:
    """Raises Refusal if a settings file lacks this login, or if a process uses another one for that long."""
    if read(node.environment_file).get(VARIABLE) != login or not settings.is_installed(node):
        raise Refusal(f"the application's settings do not have the login {login} yet")
    for _ in attempts(seconds=seconds, poll_seconds=POLL_SECONDS):
        if not (stale := [process for process in _processes(node) if _is_stale(node, process, login)]):
            return
    pids = {process.unit: process.pid for process in reversed(stale)}
    names = ", ".join(f"{unit} (pid {pid})" for unit, pid in sorted(pids.items()))
    raise Refusal(
        f"the old logins stay valid, because these processes still use them: {names}. "
        "Let them finish or stop them, then run `bulkhead converge` again"
    )


def _is_stale(node: ApplicationHost, process: Process, login: str) -> bool:
    if process.login == login:
        return False
    prefix, _, release = process.unit.removesuffix(".service").partition("@")
    for pool in node.services:
        # Gunicorn's master loads new settings without a restart, and then creates this file.
        loaded = Path(f"{pool.runtime}@{release}/login.{login}")
        if isinstance(pool, Pool) and pool.prefix == prefix:
            with contextlib.suppress(FileNotFoundError):
                is_older = process.started < loaded.lstat().st_mtime - CLOCK_ERROR_SECONDS
                return is_older and not _is_main(process)
    if process.login is not None:
        return True
    written = Path(node.environment_file).stat().st_mtime
    return process.unit.startswith(f"{node.application}-") and process.started < written


def _is_main(process: Process) -> bool:
    return systemd.shown([process.unit], "MainPID")[process.unit]["MainPID"] == str(process.pid)


def _processes(node: ApplicationHost) -> Iterator[Process]:
    """The processes of the application's user."""
    user = pwd.getpwnam(node.application)
    boot = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has exited
            status = (directory / "status").read_text(errors="replace")
            if f"\nUid:\t{user.pw_uid}\t" not in status or "\nState:\tZ" in status:
                continue
            ticks = int((directory / "stat").read_bytes().rpartition(b")")[2].split()[19])
            units = re.findall(r"/([^/\n]+\.(?:service|scope))$", (directory / "cgroup").read_text(), re.M)
            login = re.search(rf"(?:^|\0){VARIABLE}=([^\0]*)", _environment(directory, user))
            started = boot + ticks / os.sysconf("SC_CLK_TCK")
            yield Process(int(directory.name), units[-1] if units else "no unit", started, login and login[1])


def _environment(process: Path, user: pwd.struct_passwd) -> str:
    """Read as its user, because root lacks CAP_SYS_PTRACE in a container."""
    own_user, own_group = os.geteuid(), os.getegid()
    os.setegid(user.pw_gid)
    os.seteuid(user.pw_uid)
    try:
        return (process / "environ").read_text(errors="replace")
    except PermissionError:  # it has made itself undumpable
        return ""
    finally:
        os.seteuid(own_user)
        os.setegid(own_group)
