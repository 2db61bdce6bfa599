"""`postgres-backup due` runs every few minutes on each member (role pgbackrest). The member that leads makes
the repositories ready and begins a backup when one is due. So a new leader makes the backup that the last one
did not finish. `full` and `incr` make one now, after any that runs. `before-restore` is an `incr` that
deletes no old backup, because the restore may need the oldest one.

It writes the results to STATE, for `bulkhead status` (cluster/backups.py).
"""

from __future__ import annotations

import argparse
import fcntl
import json
import os
import sys
import time
from dataclasses import asdict
from pathlib import Path
from typing import Any

import psycopg2

from bulkhead.node.files import replace
from bulkhead.node.postgres_backup import archive
from bulkhead.node.postgres_backup.plan import Backup, Kind, last_due, wanted
from bulkhead.node.postgres_backup.repository import BackupError, Repository

DIRECTORY = Path(os.environ.get("RUNTIME_DIRECTORY", "/run/postgres-backup"))
STATE, LOCK = DIRECTORY / "state.json", DIRECTORY / "lock"
BEFORE_RESTORE = "before-restore"
LOOK_SECONDS = 20
LOOK = """
    SELECT NOT pg_is_in_recovery(), current_setting('data_directory'),
           extract(epoch FROM min(modification)), count(*),
           (SELECT setting::int FROM pg_settings WHERE name = 'archive_timeout')
    FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"""


# A repository's initial state. If a repository does not answer, its last known state is kept.
NOTHING: dict[str, Any] = {"archived": None, "backups": [], "lost_since": None, "running": None, "error": ""}


class Member:
    """PostgreSQL on this host."""

    leads = False
    directory = Path()
    archived = 0.0  # every earlier change was sent, unless it was dropped
    waiting = 0  # WAL files to send

    def look(self) -> None:
        session = psycopg2.connect(host="/run/postgresql", dbname="postgres", user="postgres")
        try:
            with session.cursor() as cursor:
                cursor.execute(LOOK)
                self.leads, directory, oldest, self.waiting, timeout = cursor.fetchone()
        finally:
            session.close()
        self.directory = Path(directory)
        # A WAL file is sent when it is full, or when its first change is `timeout` old.
        self.archived = float(oldest or time.time()) - timeout


class Round:
    """One pass over all repositories that makes the backups that are due."""

    def __init__(self, member: Member, options: argparse.Namespace) -> None:
        self._member = member
        self._options = options
        before = _last_state().get("repositories", {})
        self._seen: dict[str, dict[str, Any]] = {
            name: {**NOTHING, **before.get(name, {}), "running": None, "error": ""}
            for name in options.repository
        }

    def publish(self) -> None:
        found = {
            "at": time.time(),
            "leads": self._member.leads,
            "waiting": self._member.waiting,
            "repositories": self._seen,
        }
        replace(STATE, json.dumps(found))

    def work(self, repository: Repository) -> bool:
        """Does what this repository needs now. Returns whether that worked."""
        seen = self._seen[repository.name]
        try:
            self._work(repository, seen)
        except (BackupError, psycopg2.Error) as error:
            seen["error"] = " ".join(str(error).split())
            print(f"{repository.name}: {seen['error']}", file=sys.stderr, flush=True)
        seen["running"] = None
        self.publish()
        return not seen["error"]

    def _work(self, repository: Repository, seen: dict[str, Any]) -> None:
        backups, directory = repository.look()
        if not directory:
            repository.create()
        lost = None
        if backups:
            segments = archive.Segments(self._member.directory / "pg_wal")
            lost = archive.complete(repository, directory, backups[-1], segments)

        def look() -> None:
            self._member.look()
            seen["archived"] = lost or self._member.archived
            self.publish()

        seen |= {"backups": [asdict(backup) for backup in backups], "lost_since": lost}
        if kind := self._kind(backups, lost):
            print(f"Begins a backup to {repository.name}: {kind}", flush=True)
            seen["running"] = {"kind": kind, "since": time.time()}
            look()
            repository.back_up(kind, lost, look, LOOK_SECONDS, expire=self._options.what != BEFORE_RESTORE)
            lost = None
            seen |= {"backups": [asdict(backup) for backup in repository.look()[0]], "lost_since": None}
        look()

    def _kind(self, backups: list[Backup], lost: int | None) -> Kind | None:
        if self._options.what != "due":
            return "full" if self._options.what == "full" or not backups else "incr"
        if lost:
            return "full"
        due = last_due(time.time(), self._options.hour, self._options.stanza)
        return wanted(backups, due, self._options.full_days)


def _last_state() -> dict[str, Any]:
    try:
        return dict(json.loads(STATE.read_text()))
    except (OSError, ValueError):
        return {}


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="postgres-backup", description=__doc__)
    parser.add_argument("what", choices=("due", "full", "incr", BEFORE_RESTORE))
    parser.add_argument("--stanza", required=True)
    parser.add_argument("--repository", action="append", required=True, help="name of a host or a bucket")
    parser.add_argument("--hour", type=int, required=True)
    parser.add_argument("--full-days", type=int, required=True)
    options = parser.parse_args(arguments)
    is_due = options.what == "due"
    with LOCK.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | (fcntl.LOCK_NB if is_due else 0))
        except BlockingIOError:
            return 0
        member = Member()
        try:
            member.look()
        except psycopg2.Error as error:
            print(f"PostgreSQL does not answer: {error}", flush=True)
        one = Round(member, options)
        if not member.leads:
            one.publish()
            return 0 if is_due else _refuse("this member does not lead, so it makes no backup")
        found = [Repository(options.stanza, *numbered) for numbered in enumerate(options.repository, 1)]
        worked = [one.work(repository) for repository in found]
    # `bulkhead status` reports the error. A failed unit would be a second finding.
    return 0 if is_due or all(worked) else 1


def _refuse(why: str) -> int:
    print(why, file=sys.stderr)
    return 3
