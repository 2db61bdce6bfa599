"""`postgres-backup due` prepares the repositories and starts a backup if one is due. It acts only on the
primary, so a new primary takes the backup that the last one did not finish. `tick` runs every minute (role
pgbackrest), and does the same if the last round is old or incomplete. `full` and `incr` take a backup now,
after any running one. `before-restore` is an `incr` that expires no old backup, because the restore may need
the oldest.

It writes the results to STATE, for `bulkhead status` (cluster/backups.py).
"""

from __future__ import annotations

import argparse
import fcntl
import json
import os
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import psycopg2

from bulkhead.node.files import replace
from bulkhead.node.postgres_backup import archive, generation
from bulkhead.node.postgres_backup.plan import Backup, Kind, expired, last_due, wanted
from bulkhead.node.postgres_backup.repository import BackupError, Database, Repository, numbered

DIRECTORY = Path(os.environ.get("RUNTIME_DIRECTORY", "/run/postgres-backup"))
STATE, LOCK = DIRECTORY / "state.json", DIRECTORY / "lock"
BEFORE_RESTORE = "before-restore"
QUERY_SECONDS = 20
ROUND_SECONDS = 280  # with the timer, five minutes
STATE_QUERY = """
    SELECT NOT pg_is_in_recovery(), current_setting('data_directory'),
           extract(epoch FROM min(modification)), count(*),
           (SELECT setting::int FROM pg_settings WHERE name = 'archive_timeout'),
           (SELECT system_identifier::text FROM pg_control_system()),
           to_regclass('bulkhead.backed_up') IS NOT NULL
    FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'"""
# The table only records that this database has had a backup, so that any later primary notices an emptied
# repository. The commit does not wait for standbys.
MARK_BACKED_UP = """
    SET LOCAL synchronous_commit = local;
    CREATE SCHEMA IF NOT EXISTS bulkhead;
    CREATE TABLE IF NOT EXISTS bulkhead.backed_up ()"""


# A repository's initial state. If a repository does not respond, its last known state is kept.
NOTHING: dict[str, Any] = {"archived": None, "backups": [], "lost_since": None, "running": None, "error": ""}
FOREIGN = "it has the backups of another database"


@contextmanager
def _cursor() -> Iterator[Any]:
    session = psycopg2.connect(host="/run/postgresql", dbname="postgres", user="postgres")
    with closing(session), session, session.cursor() as cursor:
        yield cursor


class LocalPostgres:
    """PostgreSQL on this host."""

    is_primary = False
    directory = Path()
    archived = 0.0  # every earlier change was sent, unless it was dropped
    waiting = 0  # WAL files to send
    system_id = ""
    was_backed_up = False

    def inspect(self) -> None:
        with _cursor() as cursor:
            cursor.execute(STATE_QUERY)
            row = cursor.fetchone()
        self.is_primary, directory, oldest, self.waiting, timeout, self.system_id, self.was_backed_up = row
        self.directory = Path(directory)
        # A WAL file is sent when it is full, or when its first change is `timeout` old.
        self.archived = float(oldest or time.time()) - timeout


class Round:
    """One pass over all repositories that takes the backups that are due."""

    def __init__(self, member: LocalPostgres, options: argparse.Namespace) -> None:
        self._member = member
        self._options = options
        before = _last_state().get("repositories", {})
        self._states: dict[str, dict[str, Any]] = {
            name: {**NOTHING, **before.get(name, {}), "running": None, "error": "", "foreign": False}
            for name in options.repository
        }

    def publish(self) -> None:
        state = {
            "at": time.time(),
            "leads": self._member.is_primary,
            "waiting": self._member.waiting,
            "repositories": self._states,
        }
        replace(STATE, json.dumps(state))

    def work(self, repository: Repository) -> bool:
        """Does what this repository needs now. Returns whether that worked."""
        status = self._states[repository.name]
        try:
            self._work(repository, status)
        except (BackupError, psycopg2.Error) as error:
            status["error"] = " ".join(str(error).split())
            print(f"{repository.name}: {status['error']}", file=sys.stderr, flush=True)
        status["running"] = None
        self.publish()
        return not status["error"]

    def _work(self, repository: Repository, status: dict[str, Any]) -> None:
        databases = self._prepare(repository, status)
        backups, directory = databases[-1].backups, databases[-1].directory
        segments = archive.Segments(self._member.directory / "pg_wal")
        archive.send_histories(archive.Archive(repository, directory), segments)
        valid = [backup for backup in backups if backup.is_in(segments.history)]
        lost = archive.complete(repository, directory, valid[-1], segments) if valid else None

        def refresh() -> None:
            self._member.inspect()
            status["archived"] = lost or self._member.archived
            self.publish()

        status |= {"backups": [asdict(backup) for backup in backups], "lost_since": lost}
        if kind := self._kind(valid, lost):
            print(f"Starting a backup to {repository.name}: {kind}", flush=True)
            status["running"] = {"kind": kind, "since": time.time()}
            refresh()
            expires = self._options.action != BEFORE_RESTORE
            earlier = [backup for database in databases[:-1] for backup in database.backups]
            if self._options.action == "due":  # first, because the backup may not fit otherwise
                repository.make_room(backups, earlier, self._options.min_kept_days)
            repository.back_up(
                kind,
                lost,
                refresh,
                QUERY_SECONDS,
                expire=expires and not earlier,
                starts_over=self._starts_over(),
            )
            lost = None
            backups = repository.inspect()[0]
            if expires and earlier:
                repository.expire(
                    expired(backups, time.time(), self._options.kept_days), [*earlier, *backups]
                )
                backups = repository.inspect()[0]
            status |= {"backups": [asdict(backup) for backup in backups], "lost_since": None}
        refresh()

    def _prepare(self, repository: Repository, status: dict[str, Any]) -> list[Database]:
        """The repository's databases, this one last. Raises BackupError if this member must not write
        there."""
        databases = repository.databases()
        if not databases:
            repository.create()
            databases = repository.databases()
        if databases[-1].system_id != self._member.system_id:
            if databases[-1].backups:
                status |= {**NOTHING, "foreign": True}
                raise BackupError(FOREIGN)
            repository.adopt(online=True)
            databases = repository.databases()
        own = generation.of_member(self._member.directory)
        published = generation.of_repository(repository, databases[-1].directory)
        if published > own:
            raise BackupError(generation.FENCED)
        if published < own:
            generation.publish(repository, self._member.directory)
        return databases

    def _starts_over(self) -> bool:
        """Whether all earlier backups are gone. An operator who asks for a backup has noticed that."""
        is_empty = not any(status["backups"] for status in self._states.values())
        return self._options.action == "due" and self._member.was_backed_up and is_empty

    def _kind(self, backups: list[Backup], lost: int | None) -> Kind | None:
        if self._options.action != "due":
            return "full" if self._options.action == "full" or not backups else "incr"
        if lost:
            return "full"
        due = last_due(time.time(), self._options.hour, self._options.stanza)
        return wanted(backups, due, self._options.full_days)


def _last_state() -> dict[str, Any]:
    try:
        return dict(json.loads(STATE.read_text()))
    except (OSError, ValueError):
        return {}


def _is_settled(state: dict[str, Any], member: LocalPostgres, names: list[str]) -> bool:
    """Whether the last round is recent and left nothing to do."""
    repositories = state.get("repositories", {})
    return (
        0 <= time.time() - state.get("at", 0) < ROUND_SECONDS
        and state["leads"] == member.is_primary
        and max(member.waiting, state["waiting"]) <= 1  # a gap shows only once later WAL has arrived
        and list(repositories) == names
        and all(status["backups"] and not status["error"] for status in repositories.values())
    )


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="postgres-backup", description=__doc__)
    parser.add_argument("action", choices=("due", "tick", "full", "incr", BEFORE_RESTORE))
    parser.add_argument("--stanza", required=True)
    parser.add_argument("--repository", action="append", required=True, help="name of a host or a bucket")
    parser.add_argument("--hour", type=int, required=True)
    parser.add_argument("--full-days", type=int, required=True)
    parser.add_argument("--kept-days", type=int, default=35)
    parser.add_argument("--min-kept-days", type=int, default=7, help="while a repository is short of space")
    options = parser.parse_args(arguments)
    is_tick = options.action == "tick"
    if is_tick:
        options.action = "due"
    is_due = options.action == "due"
    with LOCK.open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | (fcntl.LOCK_NB if is_tick else 0))
        except BlockingIOError:
            return 0
        member = LocalPostgres()
        try:
            member.inspect()
        except psycopg2.Error as error:
            print(f"PostgreSQL does not respond: {error}", flush=True)
        if is_tick and _is_settled(_last_state(), member, options.repository):
            return 0
        backup_round = Round(member, options)
        if not member.is_primary:
            backup_round.publish()
            return 0 if is_due else _refuse("this member is not the primary, so it takes no backup")
        succeeded = [
            backup_round.work(repository) for repository in numbered(options.stanza, options.repository)
        ]
        if any(succeeded) and not member.was_backed_up:
            with suppress(psycopg2.Error), _cursor() as cursor:  # the next round tries again
                cursor.execute(MARK_BACKED_UP)
    # `bulkhead status` reports the error. A failed unit would be a second finding.
    return 0 if is_due or any(succeeded) else 1


def _refuse(reason: str) -> int:
    print(reason, file=sys.stderr)
    return 3
