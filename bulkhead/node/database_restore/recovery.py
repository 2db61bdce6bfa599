"""Point-in-time recovery outside of Patroni: restores a backup and replays WAL to the target time.

Only the local user postgres can connect meanwhile. PostgreSQL's log is the only place that says whether the
target time was reached, or only a consistent state.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from typing import Any

from bulkhead.node.database_restore import host
from bulkhead.node.database_restore.place import CLUSTER, Place, RestoreOrder
from bulkhead.node.files import replace

PERCENT = re.compile(r"restore file .*, ([\d.]+)%\)")
SEGMENT = re.compile(r'restored log file "([0-9A-F]{24})"')
LAST = re.compile(r"last completed transaction was at log time (.+)$")
STOPPED = re.compile(r"recovery stopping (?:before|after) .*, time (.+)$")
TIMELINE = re.compile(r"selected new timeline ID: (\d+)")
NOT_REACHED = "recovery ended before configured recovery target was reached"
READY = "database system is ready to accept connections"
BAD = re.compile(r"(?:FATAL|PANIC): +(.+)$")
# Recovery needs at least the primary's values of these (pg_controldata has them).
SIZES = {
    "max_connections setting": "max_connections",
    "max_worker_processes setting": "max_worker_processes",
    "max_wal_senders setting": "max_wal_senders",
    "max_prepared_xacts setting": "max_prepared_transactions",
    "max_locks_per_xact setting": "max_locks_per_transaction",
    "track_commit_timestamp setting": "track_commit_timestamp",
    "wal_level setting": "wal_level",
}
END = "end"  # as a target: everything that the member and the archive have on its timeline
# pgBackRest adds them for the recovery. A member that kept them would stop there again as a standby.
OF_THE_RECOVERY = re.compile(r"^\s*(restore_command|recovery_target\w*)\s*=")


class RestoreError(Exception):
    """The restore failed; the message is for operators."""


class ArchiveEndsError(RestoreError):
    """Recovery found no commit after the target time."""

    def __init__(self, last_commit: str) -> None:
        last = last_commit or "the backup itself"
        super().__init__(f"the archive ends before the target time; its last transaction is from {last}")
        self.last_commit = last_commit


def restore(place: Place, order: RestoreOrder) -> None:
    """Restores the backup's files. Unchanged files are kept, so a repeated restore is fast."""
    _remove_dead_pid(place)
    until = ["--type=time", f"--target={order.target}", "--target-action=promote"]
    command = [
        "pgbackrest", f"--stanza={place.stanza}", f"--pg1-path={place.data}", f"--set={order.backup}",
        *_repository(order), "--delta", *([] if order.target == END else until),
        f"--target-timeline={order.timeline}", f"--recovery-option=restore_command={_fetch(place, order)}",
        "--log-level-console=detail", "--log-level-stderr=off",
    ]  # fmt: skip
    if place.kind == CLUSTER:
        # The database is down meanwhile, so nothing else needs the cores.
        command.append(f"--process-max={len(os.sched_getaffinity(0))}")
    else:
        # A restore cleans the spool, and the live member needs its own. Tablespaces have absolute paths.
        command += [
            f"--spool-path={place.work / 'spool'}", f"--lock-path={place.work / 'lock'}",
            f"--tablespace-map-all={place.work / 'tablespaces'}", "--archive-mode=off",
        ]  # fmt: skip
    process = subprocess.Popen([*command, "restore"], stdout=subprocess.PIPE, text=True, errors="replace")
    reported = -1
    errors: list[str] = []
    assert process.stdout is not None
    for line in process.stdout:
        if match := PERCENT.search(line):
            percent = int(float(match[1]))
            if percent > reported:
                reported = percent
                place.note(percent=percent)
        elif "ERROR:" in line or errors:
            errors.append(line.strip())
    if process.wait():
        raise RestoreError("pgbackrest: " + (" ".join(errors)[:600] or f"exit code {process.returncode}"))


def _repository(order: RestoreOrder) -> list[str]:
    return [f"--repo={order.repository}"] if order.repository > 0 else []


def _fetch(place: Place, order: RestoreOrder) -> str:
    """PostgreSQL's restore_command. It fetches ahead, and shares no directory with the live member."""
    if order.repository < 0:
        return "false"
    paths = f"--pg1-path={place.data} --spool-path={place.work}/spool --lock-path={place.work}/lock"
    options = " ".join([f"--stanza={place.stanza}", *_repository(order), paths])
    return f'pgbackrest {options} --archive-async archive-get %f "%p"'


def _remove_dead_pid(place: Place) -> None:
    """A host that lost power leaves PostgreSQL's pid file, and pgBackRest then refuses."""
    if host.is_running(place):
        raise RestoreError(f"PostgreSQL is still running in {place.data}")
    (place.data / "postmaster.pid").unlink(missing_ok=True)


def write_settings(place: Place, order: RestoreOrder) -> None:
    control = host.control(place)
    if not control:
        raise RestoreError(f"there is no data in {place.data}")
    settings = {
        **{name: control[title] for title, name in SIZES.items()},
        "listen_addresses": "",
        "unix_socket_directories": str(place.socket),
        "hba_file": str(place.work / "pg_hba.conf"),
        "ident_file": str(place.work / "pg_ident.conf"),
        "shared_preload_libraries": place.preloaded,
        "shared_buffers": "128MB",
        # Needs no snapshot of the primary, and so stops only at the target time.
        "hot_standby": "off",
        "autovacuum": "off",
        "jit": "off",
        # A subscription would take changes from the live one's slot, and a job could act on other systems.
        "max_logical_replication_workers": "0",
        "cron.launch_active_jobs": "off",
        "log_min_error_statement": "panic",  # a statement may have a password's verifier
        "log_destination": "stderr",
        "logging_collector": "off",
        "log_line_prefix": "",
        "lc_messages": "C",
        "timezone": "UTC",
        "log_timezone": "UTC",
    }
    if place.kind == CLUSTER:
        # Without a command, WAL is only marked for the archive. See catalog.send_waiting().
        settings["archive_mode"] = "on"
    if order.target == END:
        remove_recovery_settings(place)
        settings |= {"restore_command": _fetch(place, order), "recovery_target_timeline": order.timeline}
        (place.data / "standby.signal").unlink(missing_ok=True)
        (place.data / "recovery.signal").touch()
    lines = [f"{name} = '{value}'\n" for name, value in settings.items()]
    replace(place.work / "postgresql.conf", "".join(lines), 0o600)
    replace(place.work / "pg_hba.conf", "local all postgres peer\n", 0o600)
    replace(place.work / "pg_ident.conf", "", 0o600)


class Server:
    """PostgreSQL on the restored data, as a child of this program. It stops when the `with` block exits."""

    def __init__(self, place: Place) -> None:
        self._place = place
        settings = f"config_file={place.work}/postgresql.conf"
        command = [str(place.programs / "postgres"), "-D", str(place.data), "-c", settings]
        self._process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True, errors="replace")

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        if self._process.poll() is None:
            self.stop()

    def recover(self, target: str) -> dict[str, Any]:
        """Waits until it accepts connections. Raises RestoreError if the target time was not reached."""
        result: dict[str, Any] = {}
        reason = ""
        for line in self._lines():
            if match := SEGMENT.search(line):
                self._place.note(segment=match[1])
            elif match := LAST.search(line):
                result["last_commit"] = match[1]
            elif match := STOPPED.search(line):
                result["next_commit"] = match[1]
            elif match := TIMELINE.search(line):
                result["timeline"] = int(match[1])
            elif NOT_REACHED in line:
                self.serve()
                raise ArchiveEndsError(result.get("last_commit", ""))
            elif match := BAD.search(line):
                reason = reason or match[1]
            elif READY in line:
                if "next_commit" not in result and target != END:
                    raise RestoreError("PostgreSQL recovered, but its log does not show the target time")
                return result
        raise RestoreError(reason or f"PostgreSQL exited with code {self._process.wait()}")

    def _lines(self) -> Iterator[str]:
        """Its log, which also goes to this program's journal."""
        assert self._process.stderr is not None
        for line in self._process.stderr:
            print(line.rstrip(), flush=True)
            yield line.rstrip()

    def serve(self) -> None:
        """Forwards PostgreSQL's log until it stops."""
        for _ in self._lines():
            pass
        self._process.wait()

    def stop(self) -> None:
        """Shuts down cleanly, with a checkpoint and all WAL archived."""
        self._process.send_signal(signal.SIGINT)
        self.serve()


def remove_recovery_settings(place: Place) -> None:
    file = place.data / "postgresql.auto.conf"
    lines = [line for line in file.read_text().splitlines(keepends=True) if not OF_THE_RECOVERY.match(line)]
    replace(file, "".join(lines), 0o600)
