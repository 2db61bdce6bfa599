"""pgBackRest, with the settings of this host."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bulkhead.node.postgres_backup.plan import Backup, Kind, backup_of

# pgBackRest gives up a repository after a minute without an answer.
ANSWER_SECONDS = 100


class BackupError(Exception):
    """pgBackRest failed. The text is its error message."""


def reason(printed: str) -> str:
    """The last error in pgBackRest's output, on one line."""
    lines = [line for line in printed.splitlines() if "ERROR:" in line]
    return " ".join((lines or printed.splitlines() or ["no message"])[-1].split("ERROR:")[-1].split())


def _run(*command: str) -> str:
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=ANSWER_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        raise BackupError(f"no answer within {ANSWER_SECONDS} s") from None
    if done.returncode:
        raise BackupError(reason(done.stdout + done.stderr))
    return done.stdout


@dataclass(frozen=True)
class Repository:
    """One of the repositories, by its number in pgBackRest's settings."""

    stanza: str
    number: int
    name: str  # of its host or bucket

    def run(self, command: str, *operands: str) -> str:
        return _run(*self._words(command, *operands))

    def _words(self, command: str, *operands: str) -> list[str]:
        return ["/usr/bin/pgbackrest", f"--stanza={self.stanza}", f"--repo={self.number}", command, *operands]

    def look(self) -> tuple[list[Backup], str]:
        """Its backups, oldest first, and the directory of the cluster's WAL. Without a directory, it does not
        know the cluster yet."""
        (found,) = json.loads(self.run("info", "--output=json")) or [{}]
        status = found["repo"][0]["status"]
        if not found.get("db"):
            if "missing stanza" in status["message"]:
                return [], ""
            raise BackupError(" ".join(status["message"].split()))
        archive = f"archive/{self.stanza}/{found['db'][-1]['version']}-{found['db'][-1]['id']}"
        return [backup_of(each) for each in found["backup"]], archive

    def files(self, directory: str) -> dict[str, Any]:
        """Name, and type, size and time of each entry."""
        found: dict[str, Any] = json.loads(self.run("repo-ls", "--output=json", directory))
        return found

    def create(self) -> None:
        """Prepares all repositories for this cluster. Those that know it already stay as they are."""
        _run("/usr/bin/pgbackrest", f"--stanza={self.stanza}", "stanza-create")

    def send(self, segment: Path) -> None:
        """Archives a WAL file that is already marked as archived, in all repositories."""
        _run(
            "/usr/bin/pgbackrest",
            f"--stanza={self.stanza}",
            "--no-archive-async",
            "archive-push",
            str(segment),
        )

    def back_up(
        self, kind: Kind, lost_since: int | None, look: Callable[[], None], every: float, *, expire: bool
    ) -> None:
        """Makes a backup, and calls `look` from time to time meanwhile. `expire`: then deletes old ones."""
        mark = [f"--annotation=lost-since={lost_since}"] if lost_since else []
        command = self._words("backup", f"--type={kind}", *mark, *([] if expire else ["--no-expire-auto"]))
        with subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as running:
            while True:
                try:
                    printed, _ = running.communicate(timeout=every)
                    break
                except subprocess.TimeoutExpired:
                    look()
        if running.returncode:
            raise BackupError(reason(printed))
