"""The repositories as a restore sees them: some may be down, and the others must be enough."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from bulkhead.node.database_restore.sources import Source, best, source_in
from bulkhead.node.postgres_backup import generation
from bulkhead.node.postgres_backup.archive import Archive
from bulkhead.node.postgres_backup.repository import (
    BackupError,
    Database,
    Repository,
    configured,
    databases_of,
)


@dataclass(frozen=True)
class Catalog:
    infos: dict[Repository, dict[str, Any]]  # pgBackRest's `info` of the readable ones
    unreadable: dict[str, str]  # name -> reason

    @classmethod
    def read(cls, stanza: str) -> Catalog:
        with ThreadPoolExecutor() as pool:
            futures = {repository: pool.submit(repository.info) for repository in configured(stanza)}
        infos, unreadable = {}, {}
        for repository, response in futures.items():
            try:
                infos[repository] = response.result()
            except BackupError as error:
                unreadable[repository.name] = str(error)
        return cls(infos, unreadable)

    @property
    def problem(self) -> str:
        """Why no repository can be read."""
        if self.infos:
            return ""
        return "; ".join(f"{name}: {reason}" for name, reason in self.unreadable.items()) or "backups are off"

    def databases(self) -> Iterator[tuple[Archive, Database]]:
        for repository, info in self.infos.items():
            for database in databases_of(repository.stanza, info):
                yield Archive(repository, database.directory), database

    def current(self) -> Iterator[tuple[Archive, Database]]:
        """For each repository, the database whose WAL it accepts."""
        yield from {
            archive.repository: (archive, database) for archive, database in self.databases()
        }.values()

    def archives_of(self, system_id: str) -> list[Archive]:
        return [archive for archive, database in self.current() if database.system_id == system_id]

    def source(self, at: float | None, system_id: str = "") -> Source | None:
        """`at`: None for the end of the archive. `system_id`: only of this database."""
        candidates = (pair for pair in self.databases() if system_id in ("", pair[1].system_id))
        sources = (source_in(archive, database, at) for archive, database in candidates)
        return best([source for source in sources if source], at)

    def report(self, at: float | None) -> dict[str, Any]:
        """The source for a time, for the controller (operations/tiers/databases/restore/source.py)."""
        source = self.source(at)
        ends = [backup.ended for _, database in self.databases() for backup in database.backups]
        return {
            "source": asdict(source) if source else None,
            "first_backup": min(ends, default=None),
            "unreadable": self.unreadable,
            "problem": self.problem,
        }


def send_waiting(stanza: str, data: Path, system_id: str) -> None:
    """Sends the WAL that a stopped member has not archived to each repository that responds.

    Raises BackupError unless one of them has all of it, or all of them belong to another database.
    """
    waiting = sorted((data / "pg_wal/archive_status").glob("*.ready"), key=lambda path: path.stem)
    if not waiting:
        return
    catalog = Catalog.read(stanza)
    archives = catalog.archives_of(system_id)
    errors = list(catalog.unreadable.values())
    complete = 0
    for archive in archives:
        try:
            _send(archive, data, [data / "pg_wal" / status.stem for status in waiting])
            complete += 1
        except BackupError as error:
            errors.append(str(error))
    if errors and not complete:
        raise BackupError(errors[-1])
    if complete and not errors:
        for status in waiting:
            status.rename(status.with_suffix(".done"))


def _send(archive: Archive, data: Path, files: list[Path]) -> None:
    if generation.of_repository(archive.repository, archive.directory) > generation.of_member(data):
        raise BackupError(generation.FENCED)
    for file in files:
        if file.exists() and not archive.has(file.name):
            archive.repository.send(file)


def take_over(stanza: str, data: Path, system_id: str, *, fence: bool) -> None:
    """Makes the repositories accept this recovered member. `fence`: and none from before the recovery."""
    catalog = Catalog.read(stanza)
    highest = generation.of_member(data)
    for archive, database in catalog.current():
        highest = max(highest, generation.of_repository(archive.repository, archive.directory))
        if database.system_id != system_id:
            archive.repository.adopt(online=False)
    if not highest + fence:
        return
    generation.set_on_member(data, highest + fence)
    for archive, _ in catalog.current():
        try:
            generation.publish(archive.repository, data)
        except BackupError as error:  # a full disk must not stop a recovery; the next backup round repeats it
            print(f"{archive.repository.name}: {error}", flush=True)
