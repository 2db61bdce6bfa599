"""This host's member before and after a restore: its disk, its backups, its place in the archive."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

from bulkhead.node.database_restore.place import Place

SETTINGS = Path("/etc/pgbackrest/pgbackrest.conf")
AS_POSTGRES = ("runuser", "-u", "postgres", "--")
# pgBackRest's own limit for one segment is 60 s.
SECONDS = 100
LIVE_SOCKET = Path("/run/postgresql")
# All is well, or there is no backup yet: no stanza, no valid backup.
NO_PROBLEM = (0, 1, 2)
MARKER = "/usr/local/lib/bulkhead/marker.sql"


class HostError(Exception):
    """The message is for operators."""


def look(place: Place) -> dict[str, Any]:
    data = place.data
    exists = data.exists()
    backups, problem = _backups(place)
    disk = shutil.disk_usage(data if exists else "/var/lib/postgresql")
    return {
        "now": time.time(),
        "data_bytes": size_of(data) if exists else 0,
        "free_bytes": disk.free,
        "backups": backups,
        "problem": problem,
    }


def _backups(place: Place) -> tuple[list[Any], str]:
    """The backups, oldest first, or why there are none."""
    if not SETTINGS.exists():
        return [], "backups are off"
    done = _run("pgbackrest", f"--stanza={place.stanza}", "info", "--output=json")
    if done.returncode:
        return [], _reason(done)
    stanza: dict[str, Any] = next(iter(json.loads(done.stdout)), {})
    status = stanza.get("status", {"code": -1, "message": "no answer"})
    return stanza.get("backup", []), "" if status["code"] in NO_PROBLEM else str(status["message"])


def size_of(data: Path) -> int:
    done = subprocess.run(["du", "-s", "--block-size=1", data], capture_output=True, text=True, check=False)
    return int(done.stdout.split()[0]) if done.stdout else 0


def psql(place: Place, socket: Path, *statements: str, file: str = "") -> str:
    """Runs SQL as the superuser on this host and returns the output."""
    what = [f"--file={file}"] if file else [f"--command={each}" for each in statements]
    options = f"--no-psqlrc -qtA --set=ON_ERROR_STOP=1 --host={socket} --dbname=postgres".split()
    done = _run(str(place.programs / "psql"), *options, *what)
    if done.returncode:
        raise HostError(_reason(done))
    return done.stdout.strip()


def archive(place: Place) -> None:
    """Commits a marker and archives all WAL, so that any time up to now can be restored."""
    psql(place, LIVE_SOCKET, file=MARKER)
    quiet = ("--log-level-console=off", "--log-level-stderr=error")
    done = _run("pgbackrest", f"--stanza={place.stanza}", *quiet, "check")
    if done.returncode:
        raise HostError(f"the archive does not take the latest changes: {_reason(done)}")


def discard(place: Place) -> None:
    """Deletes the member's data, once the repository has all of its WAL."""
    if _run(str(place.programs / "pg_ctl"), "status", f"--pgdata={place.data}").returncode == 0:
        raise HostError(f"PostgreSQL still runs in {place.data}")
    for waiting in sorted(place.data.glob("pg_wal/archive_status/*.ready")):
        segment = place.data / "pg_wal" / waiting.stem
        push = ("pgbackrest", f"--stanza={place.stanza}", "--no-archive-async", "archive-push", str(segment))
        done = _run(*push)
        if done.returncode:
            raise HostError(f"{segment} is not in the repository, so the data stay: {_reason(done)}")
        waiting.rename(waiting.with_suffix(".done"))
    shutil.rmtree(place.data, ignore_errors=True)


def _run(*command: str) -> subprocess.CompletedProcess[str]:
    """Runs a command as PostgreSQL's user, also when the caller is root."""
    words = command if os.getuid() else (*AS_POSTGRES, *command)
    return subprocess.run(words, cwd="/", capture_output=True, text=True, timeout=SECONDS, check=False)


def _reason(done: subprocess.CompletedProcess[str]) -> str:
    """The last error, on one line. pgBackRest adds hints after it."""
    lines = [line.strip() for line in (done.stdout + done.stderr).splitlines() if line.strip()]
    errors = [line for line in lines if "ERROR:" in line] or lines
    return errors[-1].split("ERROR:")[-1].strip() if errors else f"exit code {done.returncode}"
