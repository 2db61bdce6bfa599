"""When a member drops queued WAL. molecule/backups tests that on a full disk."""

import importlib
import shutil
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from bulkhead.node.postgres_backup import repository

database: Any = sys.modules.setdefault("psycopg2", ModuleType("psycopg2"))  # installed only on hosts
database.Error = getattr(database, "Error", Exception)
wal_guard: Any = importlib.import_module("bulkhead.node.databases.wal_guard")

MEGABYTE = 2**20
KEEP = 128 * MEGABYTE  # 8 segments


@pytest.fixture
def wal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A WAL directory without a server. Its queue is limited to 32 segments."""
    monkeypatch.setattr(wal_guard.WalGuard, "_reclaim", lambda *_, **__: None)
    monkeypatch.setattr(repository, "SETTINGS", tmp_path / "pgbackrest.conf")
    repository.SETTINGS.write_text("[global:archive-push]\narchive-push-queue-max=512MB\n")
    (tmp_path / "archive_status").mkdir()
    return tmp_path


def enqueue(wal: Path, count: int) -> list[Path]:
    files = [wal / "archive_status" / f"00000002{number:016X}.ready" for number in range(count)]
    for file in files:
        file.touch()
    return files


def guard_of(wal: Path, *, is_low: bool) -> Any:
    return wal_guard.WalGuard(shutil.disk_usage(wal).total if is_low else 0, KEEP)


@pytest.mark.parametrize(
    ("is_low", "count", "remaining"),
    [(False, 31, 31), (False, 32, 8), (True, 3, 3), (True, 11, 11), (True, 12, 8)],
)
def test_oldest_segments_are_dropped_at_either_limit(
    wal: Path, is_low: bool, count: int, remaining: int
) -> None:
    files, guard = enqueue(wal, count), guard_of(wal, is_low=is_low)
    guard.check(wal)
    assert wal_guard.queued(wal) == files[-remaining:]
    assert all(file.with_suffix(".done").exists() for file in files[:-remaining])
    assert guard.report(wal)["dropped_bytes"] == (count - remaining) * 16 * MEGABYTE


def test_history_file_is_never_dropped(wal: Path) -> None:
    history = wal / "archive_status" / "00000002.history.ready"
    history.touch()
    enqueue(wal, 20)
    guard_of(wal, is_low=True).check(wal)
    assert history.exists()


def test_drop_is_reported_until_the_queue_is_empty(wal: Path) -> None:
    enqueue(wal, 20)
    guard = guard_of(wal, is_low=True)
    guard.check(wal)
    guard.check(wal)
    assert guard.report(wal)["dropped_at"]
    for file in wal_guard.queued(wal):
        file.rename(file.with_suffix(".done"))
    guard.check(wal)
    assert guard.report(wal) == {"queued_bytes": 0, "dropped_bytes": 0, "dropped_at": None}
