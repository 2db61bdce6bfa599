"""This host's member before and after a restore: its disk, its backups, its position in the archive."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

from bulkhead.node.database_restore.catalog import Catalog, send_waiting
from bulkhead.node.database_restore.place import Place
from bulkhead.node.disks.budget import reserve_bytes
from bulkhead.node.postgres_backup import repository
from bulkhead.node.postgres_backup.archive import Segments, complete, send_histories
from bulkhead.node.postgres_backup.repository import BackupError
from bulkhead.node.processes import capture

SETTINGS = repository.SETTINGS
AS_POSTGRES = ("runuser", "-u", "postgres", "--")
# pgBackRest's own limit for one segment is 60 s.
SECONDS = 100
LIVE_SOCKET = Path("/run/postgresql")
MARKER = "/usr/local/lib/bulkhead/marker.sql"
# PostgreSQL's archiver gets this long after the shutdown checkpoint. It would try a dead repository for
# minutes.
ARCHIVER_SECONDS = 5
POLL_SECONDS = 0.2


class HostError(Exception):
    """The message is for operators."""


def inspect(place: Place) -> dict[str, Any]:
    data = place.data
    exists = data.exists()
    catalog = Catalog.read(place.stanza)
    backups = [backup for info in catalog.infos.values() for backup in info["backup"]]
    disk = shutil.disk_usage(data if exists else "/var/lib/postgresql")
    own = system_id(place)
    return {
        "now": time.time(),
        "data_bytes": size_of(data) if exists else 0,
        "free_bytes": disk.free,
        "reserve_bytes": reserve_bytes("/var/lib/postgresql"),
        "problem": catalog.problem,
        "system_id": own,
        "foreign": bool(own and backups and not catalog.archives_of(own)),
    }


def size_of(data: Path) -> int:
    result = capture(["du", "-s", "--block-size=1", data])
    return int(result.stdout.split()[0]) if result.stdout else 0


def control(place: Place) -> dict[str, str]:
    """The output of pg_controldata. Empty without data."""
    command = [str(place.programs / "pg_controldata"), f"--pgdata={place.data}"]
    environment = {"LC_ALL": "C", "TZ": "UTC"}
    output = capture(command, env=environment).stdout
    return dict(re.findall(r"^(.+?): +(.+)$", output, re.MULTILINE))


def system_id(place: Place) -> str:
    return control(place).get("Database system identifier", "")


def is_running(place: Place) -> bool:
    return _run(str(place.programs / "pg_ctl"), "status", f"--pgdata={place.data}").returncode == 0


def psql(place: Place, socket: Path, *statements: str, file: str = "", database: str = "postgres") -> str:
    """Runs SQL as the superuser on this host and returns the output."""
    script = [f"--file={file}"] if file else [f"--command={statement}" for statement in statements]
    # Terse errors do not quote the statement, which may have a password's verifier.
    options = f"--no-psqlrc -qtA --set=ON_ERROR_STOP=1 --set=VERBOSITY=terse --host={socket}".split()
    result = _run(str(place.programs / "psql"), *options, f"--dbname={database}", *script)
    if result.returncode:
        raise HostError(_reason(result))
    return result.stdout.strip()


def archive(place: Place) -> None:
    """Commits a marker and archives all WAL, so that any time up to now can be restored."""
    psql(place, LIVE_SOCKET, file=MARKER)
    last = psql(place, LIVE_SOCKET, "SELECT pg_walfile_name(pg_switch_wal() - 1)")
    segments = Segments(place.data / "pg_wal")
    catalog = Catalog.read(place.stanza)
    own = system_id(place)
    errors, accepted = list(catalog.unreadable.values()), 0
    for target, database in catalog.current():
        if database.system_id != own:
            continue
        try:
            send_histories(target, segments)
            # PostgreSQL's archiver is slow or stuck while any repository is down.
            for file in sorted({*segments.waiting.values(), segments.directory / last}):
                if not target.has(file.name):
                    target.repository.send(file)
            if valid := [backup for backup in database.backups if backup.is_in(segments.history)]:
                complete(target.repository, target.directory, valid[-1], segments)
            accepted += 1
        except BackupError as error:
            errors.append(str(error))
    if not accepted:
        reason = errors[-1] if errors else "no repository has this database"
        raise HostError(f"the archive does not accept the latest changes: {reason}")


def finish_stop(place: Place) -> None:
    """Waits until the stopping PostgreSQL has exited, and archives its last WAL if a repository accepts
    it."""
    archiving_since = None
    while is_running(place):
        patroni = _run("systemctl", "show", "--property=ActiveState", "--value", "patroni").stdout.strip()
        if patroni in ("inactive", "failed"):  # it has left PostgreSQL running: it was killed, or paused
            _run(str(place.programs / "pg_ctl"), "stop", "--mode=fast", "--no-wait", f"--pgdata={place.data}")
        if control(place).get("Database cluster state") == "shut down":
            archiving_since = archiving_since or time.monotonic()
            if time.monotonic() - archiving_since > ARCHIVER_SECONDS:
                _run(str(place.programs / "pg_ctl"), "stop", "--mode=immediate", f"--pgdata={place.data}")
        time.sleep(POLL_SECONDS)  # PostgreSQL is not a child of this process, so it cannot be waited for
    with contextlib.suppress(BackupError):  # discard() tries again, and reports it
        send_waiting(place.stanza, place.data, system_id(place))


def discard(place: Place, *, force: bool = False) -> None:
    """Deletes the member's data, once a repository has all of its WAL. `force`: even if none has."""
    if is_running(place):
        raise HostError(f"PostgreSQL is still running in {place.data}")
    try:
        send_waiting(place.stanza, place.data, system_id(place))
    except BackupError as error:
        if not force:
            raise HostError(
                f"its last WAL is not in the repository, so the data was not deleted: {error}"
            ) from None
    shutil.rmtree(place.data, ignore_errors=True)


def _run(*command: str) -> subprocess.CompletedProcess[str]:
    """Runs a command as PostgreSQL's user, even if the caller is root."""
    full_command = command if os.getuid() else (*AS_POSTGRES, *command)
    return capture(full_command, cwd="/", timeout=SECONDS)


def _reason(result: subprocess.CompletedProcess[str]) -> str:
    """The last error, on one line."""
    lines = [line.strip() for line in (result.stdout + result.stderr).splitlines() if line.strip()]
    errors = [line for line in lines if "ERROR:" in line] or lines
    return errors[-1].split("ERROR:")[-1].strip() if errors else f"exit code {result.returncode}"
