"""The WAL in a repository. Finds what is missing there, and sends what this member still has of it.

The WAL since the last backup must be complete, or no time after a gap can be restored. A primary that dies
takes WAL with it that the repository does not have yet; the standbys received the same WAL, but never
archive it. And a primary whose disk would fill drops WAL (databases/wal_guard.py).
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from bulkhead.node.postgres_backup.plan import Backup
from bulkhead.node.postgres_backup.repository import Repository
from bulkhead.node.postgres_backup.timelines import (
    HISTORY_FILE,
    PER_DIRECTORY,
    History,
    number_of,
    timeline_of,
)


class Archive:
    """One database's WAL in a repository. Each directory is listed once, when it is needed."""

    def __init__(self, repository: Repository, directory: str) -> None:
        self.repository = repository
        self.directory = directory
        self._listed: dict[str, dict[int, int]] = {}

    @cached_property
    def _entries(self) -> dict[str, Any]:
        return self.repository.files(self.directory)

    @cached_property
    def _directories(self) -> list[str]:
        return sorted(
            name for name, entry in self._entries.items() if entry["type"] == "path" and name != "."
        )

    def timelines(self) -> dict[int, int]:
        """Those with a history file, and when that was archived."""
        names = filter(HISTORY_FILE.fullmatch, self._entries)
        return {timeline_of(name): int(self._entries[name]["time"]) for name in names}

    def history(self, timeline: int) -> History:
        if timeline not in self.timelines():
            return History(timeline)
        return History.parse(timeline, self.repository.read(f"{self.directory}/{timeline:08X}.history"))

    def segments(self, history: History, first: int) -> dict[int, int]:
        """The segments of this history from `first` on, and when each was archived. An abandoned timeline has
        segments with the same numbers, which do not count."""
        timelines = {history.timeline_at(first), history.timeline}
        timelines |= {timeline for timeline in history.forks if timeline > min(timelines)}
        return {
            number: at
            for name in self._directories
            if timeline_of(name) in timelines and int(name[8:], 16) >= first // PER_DIRECTORY
            for number, at in self._list(name).items()
            if number >= first and history.timeline_at(number) == timeline_of(name)
        }

    def last_segment(self, timeline: int) -> int:
        """-1 if the timeline has none."""
        names = (name for name in reversed(self._directories) if timeline_of(name) == timeline)
        return next((max(self._list(name)) for name in names if self._list(name)), -1)

    def has(self, name: str) -> bool:
        """Whether it has this segment or history file."""
        number = number_of(name)
        if number is None:
            return name in self._entries
        return name[:16] in self._directories and number in self._list(name[:16])

    def _list(self, name: str) -> dict[int, int]:
        if name not in self._listed:
            files = self.repository.files(f"{self.directory}/{name}")
            numbers = {file: number_of(file) for file in files}
            self._listed[name] = {n: int(files[file]["time"]) for file, n in numbers.items() if n is not None}
        return self._listed[name]


def missing(archived: Collection[int], first: int, waiting: Collection[int]) -> list[int]:
    """The segments that nobody will send any more, from `first` to the last one in the repository."""
    return [
        number
        for number in range(first, max(archived, default=first))
        if number not in archived and number not in waiting
    ]


def lost_since(archived: Mapping[int, int], gaps: Collection[int]) -> int | None:
    """When the last segment before the first gap was archived: the last time that can be restored."""
    if not gaps:
        return None
    # That segment may have been sent again, later than those after the gap.
    last = max((number for number in archived if number < min(gaps)), default=0)
    return min(at for number, at in archived.items() if number >= last)


@dataclass(frozen=True)
class Segments:
    """WAL files on this member."""

    directory: Path

    @cached_property
    def history(self) -> History:
        return History.of_member(self.directory)

    def _with(self, status: str) -> dict[int, Path]:
        """By number, the segments with this status. A file without one may be an old one for later use."""
        segments = {}
        for path in (self.directory / "archive_status").glob(f"*.{status}"):
            number, segment = number_of(path.stem), self.directory / path.stem
            if number is None or not segment.exists():
                continue
            if self.history.timeline_at(number) == timeline_of(path.stem):
                segments[number] = segment
        return segments

    @property
    def waiting(self) -> dict[int, Path]:
        return self._with("ready")

    @property
    def kept(self) -> dict[int, Path]:
        return self._with("done")


def send_histories(archive: Archive, segments: Segments) -> None:
    """PostgreSQL archives a history file once, so a repository that is newer than the timeline lacks it."""
    for file in sorted(segments.directory.glob("*.history")):
        if not archive.has(file.name):
            archive.repository.send(file)


def complete(repository: Repository, directory: str, last: Backup, segments: Segments) -> int | None:
    """Sends missing WAL again. Returns the last time before a gap that remains, or None."""
    first = number_of(last.last_wal)
    assert first is not None
    archived = Archive(repository, directory).segments(segments.history, first)
    gaps = missing(archived, first, segments.waiting)
    kept = segments.kept if gaps else {}
    for number in gaps:
        if number in kept:
            print(f"Resending {kept[number].name}, which {repository.name} lacks", flush=True)
            repository.send(kept[number])
    return lost_since(archived, [number for number in gaps if number not in kept])
