"""pgBackRest, with the settings of this host. Each repository is used alone, because another may be down."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.node.postgres_backup.plan import Backup, Kind, backup_of, expired
from bulkhead.node.processes import capture
from bulkhead.node.waiting import retry

PGBACKREST = "/usr/bin/pgbackrest"
SETTINGS = Path("/etc/pgbackrest/pgbackrest.conf")
NAMES = SETTINGS.with_name("repositories")  # one on each line, in the order of their numbers
# pgBackRest gives up on a repository after a minute without a response.
RESPONSE_SECONDS = 100
# A shorter timeout if there is another repository to use instead.
IMPATIENT = "--io-timeout=10"
CONNECT_SECONDS = 4
# Status codes of `info`: ok, no stanza, no backup, an empty stanza.
READABLE = (0, 1, 2, 3)
LOCKED = "unable to acquire lock"
LOCK_POLL_SECONDS = 0.5
DISK_SPACE = "disk-space"  # on a repository host: a link to what disks/disk_watch.py publishes


class BackupError(Exception):
    """pgBackRest failed. The text is its error message."""


def reason(printed: str) -> str:
    """The last error in pgBackRest's output, on one line."""
    if "ERROR:" not in printed:
        return " ".join((printed.splitlines() or ["no message"])[-1].split())
    first, *rest = printed.rpartition("ERROR:")[2].splitlines() or [""]
    # After a colon, the next line has the repository's own error.
    return " ".join(" ".join([first, *(rest[:1] if first.endswith(":") else [])]).split())


def _run(*command: str, seconds: float | None = RESPONSE_SECONDS, good: tuple[int, ...] = (0,)) -> str:
    try:
        result = capture(command, timeout=seconds)
    except subprocess.TimeoutExpired:
        raise BackupError(f"no response within {seconds} s") from None
    if result.returncode not in good:
        raise BackupError(reason(result.stdout + result.stderr))
    return result.stdout


@dataclass(frozen=True)
class Database:
    """The backups of one database. A repository has several after `bulkhead converge --start-empty`."""

    system_id: str  # PostgreSQL's identifier, which initdb generates
    directory: str  # of its WAL
    backups: list[Backup]  # oldest first


@dataclass(frozen=True)
class Repository:
    """One of the repositories, by its number in pgBackRest's settings."""

    stanza: str
    number: int
    name: str  # of its host or bucket
    has_peers: bool = False

    def run(self, command: str, *operands: str) -> str:
        return _run(*self._command(command, *([IMPATIENT] if self.has_peers else []), *operands))

    def _command(self, command: str, *operands: str) -> list[str]:
        return [PGBACKREST, f"--stanza={self.stanza}", f"--repo={self.number}", command, *operands]

    def _write(self, *arguments: str) -> None:
        """Runs a command that has no --repo, and would fail if any repository does.

        It waits for the lock that PostgreSQL's archive-push holds, here and on the repository's host.
        """
        # With the limit of the queue, archive-push would drop a file and report success while much WAL waits.
        other = re.compile(rf"repo(?!{self.number}-)\d+-|archive-push-queue-max")
        with tempfile.NamedTemporaryFile("w", prefix="pgbackrest-") as file:
            file.writelines(line for line in SETTINGS.read_text().splitlines(True) if not other.match(line))
            file.flush()
            retry(
                lambda: _run(PGBACKREST, f"--config={file.name}", f"--stanza={self.stanza}", *arguments),
                BackupError,
                seconds=RESPONSE_SECONDS,
                poll_seconds=LOCK_POLL_SECONDS,
                only_if=lambda error: LOCKED in str(error),  # pgBackRest cannot wait for a lock
            )

    def info(self) -> dict[str, Any]:
        """The stanza's entry of `pgbackrest info --output=json`."""
        if self.has_peers:
            self._require_reachable()
        stanza: dict[str, Any] = next(iter(json.loads(self.run("info", "--output=json"))), {})
        status: dict[str, Any] = stanza["repo"][0]["status"] if stanza else {"code": 1}
        if status["code"] not in READABLE:
            # Later lines repeat the error for each retry.
            raise BackupError(" ".join(re.split(r"\n\s*\[\w+\] on ", status["message"])[0].split()))
        return {"db": [], "backup": [], **stanza}

    def _require_reachable(self) -> None:
        """pgBackRest retries a dead host for half a minute, each time that a restore reads the catalog."""
        text = SETTINGS.read_text() if SETTINGS.exists() else ""
        options = dict(re.findall(rf"^repo{self.number}-(host|host-port)=(\S+)$", text, re.MULTILINE))
        try:
            if options:
                socket.create_connection(
                    (options["host"], int(options["host-port"])), CONNECT_SECONDS
                ).close()
        except ConnectionRefusedError:
            pass  # its server may be restarting
        except OSError as error:
            raise BackupError(f"unable to connect to {options['host']}: {error}") from None

    def databases(self) -> list[Database]:
        """Oldest first. Only the last one can send WAL and backups."""
        return databases_of(self.stanza, self.info())

    def inspect(self) -> tuple[list[Backup], str]:
        """Its backups, oldest first, and the directory of the cluster's WAL. Without a directory, it does not
        know the cluster yet."""
        databases = self.databases()
        return (databases[-1].backups, databases[-1].directory) if databases else ([], "")

    def files(self, directory: str) -> dict[str, Any]:
        """Name, and type, size and time of each entry."""
        entries: dict[str, Any] = json.loads(self.run("repo-ls", "--output=json", directory))
        return entries

    def read(self, path: str) -> str:
        """A text file, decrypted. Empty if it does not exist."""
        return _run(*self._command("repo-get", "--ignore-missing", path), good=(0, 1))

    def _is_short_of_space(self) -> bool:
        """False for a bucket, and in doubt."""
        try:
            return bool(json.loads(self.run("repo-get", "--raw", DISK_SPACE))["is_short"])
        except (BackupError, ValueError, KeyError):
            return False

    def create(self) -> None:
        """Prepares the repository for this cluster."""
        self._write("stanza-create")

    def adopt(self, *, online: bool) -> None:
        """Accepts WAL and backups of this host's database from now on. Those of earlier ones stay."""
        self._write("--online" if online else "--no-online", "stanza-upgrade")

    def send(self, segment: Path) -> None:
        """Archives a file, whatever its archive status is."""
        self._write("--no-archive-async", "archive-push", str(segment))

    def back_up(
        self, kind: Kind, lost_since: int | None, poll: Callable[[], None], every: float, *, expire: bool,
        starts_over: bool = False,
    ) -> None:  # fmt: skip
        """Takes a backup, and calls `poll` periodically meanwhile. `expire`: then deletes old ones."""
        annotations = [f"--annotation=lost-since={lost_since}"] if lost_since else []
        annotations += ["--annotation=starts-over=yes"] if starts_over else []
        command = self._command(
            "backup", f"--type={kind}", *annotations, *([] if expire else ["--no-expire-auto"])
        )
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            while True:
                try:
                    output, _ = process.communicate(timeout=every)
                    break
                except subprocess.TimeoutExpired:
                    poll()
        if process.returncode:
            raise BackupError(reason(output))

    def expire(self, old: list[Backup], present: list[Backup]) -> None:
        """Deletes full backups, those that depend on them, and the WAL that no other backup needs.

        pgBackRest's own retention would delete those of earlier databases first.
        """
        keep, fulls = f"--repo{self.number}-retention", sum(backup.kind == "full" for backup in present)
        for number, backup in enumerate(old, 1):
            options = (f"--set={backup.label}", f"{keep}-full-type=count", f"{keep}-full={fulls - number}")
            _run(*self._command("expire", *options), seconds=None)

    def make_room(self, backups: list[Backup], earlier: list[Backup], min_kept_days: int) -> None:
        """Expires the oldest full backup early if the disk is filling up. Those of earlier databases stay."""
        oldest = expired(backups, time.time(), min_kept_days)[:1]
        if oldest and self._is_short_of_space():
            print(f"{self.name} is short of space. Expiring {oldest[0].label}", flush=True)
            self.expire(oldest, [*earlier, *backups])


def databases_of(stanza: str, info: dict[str, Any]) -> list[Database]:
    return [
        Database(
            str(database["system-id"]),
            f"archive/{stanza}/{database['version']}-{database['id']}",
            [backup_of(entry) for entry in info["backup"] if entry["database"]["id"] == database["id"]],
        )
        for database in info["db"]
    ]


def numbered(stanza: str, names: list[str]) -> list[Repository]:
    return [Repository(stanza, number, name, len(names) > 1) for number, name in enumerate(names, 1)]


def configured(stanza: str) -> list[Repository]:
    """This host's repositories. None if backups are off."""
    return numbered(stanza, NAMES.read_text().split()) if NAMES.exists() else []
