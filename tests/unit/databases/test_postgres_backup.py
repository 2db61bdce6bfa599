"""When the primary takes a backup, and which WAL its repository lacks."""

from datetime import datetime

import pytest

from bulkhead.node.postgres_backup import repository
from bulkhead.node.postgres_backup.archive import lost_since, missing
from bulkhead.node.postgres_backup.plan import DAY_SECONDS, Backup, last_due, wanted
from bulkhead.node.postgres_backup.repository import reason
from bulkhead.node.postgres_backup.timelines import number_of

DUE = 1_000_000_000.0


def backup(kind: str, days_ago: float) -> Backup:
    began = int(DUE - days_ago * DAY_SECONDS)
    return Backup(f"{kind}-{days_ago}", kind, began, began + 60, "", "", 0)


@pytest.mark.parametrize(
    ("backups", "kind"),
    [
        ([], "full"),
        ([backup("full", 1)], "incr"),
        ([backup("full", 1), backup("incr", -0.01)], None),
        ([backup("full", 6.99), backup("incr", 0.99)], "full"),
        ([backup("full", 6), backup("incr", 1)], "incr"),
        # A new primary continues where the last one stopped.
        ([backup("full", 3), backup("incr", 2)], "incr"),
    ],
)
def test_a_backup_is_due(backups: list[Backup], kind: str | None) -> None:
    assert wanted(backups, DUE, full_days=7) == kind


def test_last_due_time_is_at_the_hour_and_in_the_past() -> None:
    now = datetime(2026, 3, 5, 1, 30).timestamp()
    due = datetime.fromtimestamp(last_due(now, 2, "lab"))
    assert (due.day, due.hour) == (4, 2)
    assert last_due(now + DAY_SECONDS, 2, "lab") == last_due(now + 2 * 3600, 2, "lab")
    assert last_due(now, 2, "lab") != last_due(now, 2, "staging")


@pytest.mark.parametrize(
    ("ages", "space", "expired"),
    [
        ((29, 22, 15, 8, 1), '{"is_short": true}', ["--set=full-29"]),
        ((29, 22, 15, 8, 1), '{"is_short": false}', []),
        ((29, 22, 15, 8, 1), "", []),
        ((8, 1), '{"is_short": true}', []),
    ],
)
def test_full_disk_expires_the_oldest_backup_but_keeps_a_week(monkeypatch, ages, space, expired) -> None:
    arguments: list[str] = []
    monkeypatch.setattr(repository.time, "time", lambda: DUE)
    monkeypatch.setattr(repository, "_run", lambda *command, **_: arguments.extend(command) or space)
    repository.Repository("shop", 1, "host1").make_room([backup("full", age) for age in ages], [], 7)
    assert [argument for argument in arguments if argument.startswith("--set")] == expired


def test_the_reason_is_pgbackrests_last_error() -> None:
    printed = "P00   WARN: slow\nP00  ERROR: [056]: unable to find\n   primary"
    assert reason(printed) == "[056]: unable to find"
    assert reason("") == "no message"


def test_wal_numbers_continue_across_timelines() -> None:
    digest = "4190f97cfd8678b8598c041e219332357d50377d"
    assert number_of(f"0000000100000000000000FF-{digest}.zst") == 255
    assert number_of("000000020000000100000000") == 256
    for other in (f"000000010000000000000005.partial-{digest}", "00000002.history"):
        assert number_of(other) is None


def test_missing_wal_is_a_gap_unless_it_is_still_queued() -> None:
    archived = {5: 1000, 6: 1060, 9: 1500, 11: 1700}
    gaps = missing(archived, 5, waiting={10})
    assert gaps == [7, 8]
    assert lost_since(archived, gaps) == 1060
    assert lost_since(archived, []) is None
    # No WAL has arrived since the last backup: the primary is still sending, or cannot send.
    assert missing({}, 5, waiting=()) == []


def test_a_write_waits_for_the_archivers_lock_and_uses_only_its_repository(tmp_path, monkeypatch) -> None:
    settings, program = tmp_path / "pgbackrest.conf", tmp_path / "pgbackrest"
    settings.write_text("[global]\nrepo1-host=a\nrepo2-host=b\narchive-push-queue-max=8GB\n")
    locked = "ERROR: [103]: unable to find a valid repository:\n  repo2: unable to acquire lock on file"
    program.write_text(
        f'#!/bin/sh\ncd {tmp_path}\nmkdir tried && {{ echo "{locked}"; exit 103; }}\ncp "${{1#*=}}" used\n'
    )
    program.chmod(0o755)
    monkeypatch.setattr(repository, "SETTINGS", settings)
    monkeypatch.setattr(repository, "PGBACKREST", str(program))
    repository.Repository("shop", 2, "b").create()
    assert (tmp_path / "used").read_text() == "[global]\nrepo2-host=b\n"
