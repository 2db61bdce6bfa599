"""Parsing of target times, and the backup and timeline for each."""

import os
import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from bulkhead.errors import SettingsError
from bulkhead.operations.skeleton.moment import parse
from bulkhead.operations.tiers.databases.restore.source import Backup, Restored, source_of


@pytest.fixture(autouse=True)
def in_berlin() -> Iterator[None]:
    """An hour ahead of UTC in winter, and two in summer."""
    before = os.environ.get("TZ")
    os.environ["TZ"] = "Europe/Berlin"
    time.tzset()
    yield
    os.environ.pop("TZ")
    if before is not None:
        os.environ["TZ"] = before
    time.tzset()


NOW = datetime(2026, 12, 22, 23, 30, tzinfo=UTC)  # half past midnight in Berlin


@pytest.mark.parametrize(
    ("text", "at"),
    [
        ("2026-12-22 14:05", "2026-12-22 13:05:00"),
        ("2026-12-22T14:05:07", "2026-12-22 13:05:07"),
        ("2026-07-01 14:05", "2026-07-01 12:05:00"),
        ("2026-12-22 14:05 UTC", "2026-12-22 14:05:00"),
        ("2026-12-22T14:05:07Z", "2026-12-22 14:05:07"),
        ("2026-12-22 14:05+02:00", "2026-12-22 12:05:00"),
        ("2026-12-22 14:05 -0330", "2026-12-22 17:35:00"),
        ("2026-12-22 14:05 America/New_York", "2026-12-22 19:05:00"),
        ("0:05", "2026-12-22 23:05:00"),  # today is the 23rd in Berlin
        ("0:05 UTC", "2026-12-22 00:05:00"),
        ("yesterday 14:05", "2026-12-22 13:05:00"),
        ("10 min ago", "2026-12-22 23:20:00"),
        ("2 hours ago", "2026-12-22 21:30:00"),
    ],
)
def test_ordinary_forms_of_time(text: str, at: str) -> None:
    assert parse(text, NOW).at == datetime.fromisoformat(f"{at}+00:00")


def test_a_time_is_shown_in_both_zones_and_names_an_assumed_one() -> None:
    moment = parse("2026-12-22 14:05:07.5", NOW)
    assert str(moment) == "2026-12-22 13:05:07.500 UTC (2026-12-22 14:05:07.500 CET)"
    assert moment.assumed == "CET"
    assert moment.for_postgres == "2026-12-22 13:05:07.500000+00"
    assert parse("14:05 UTC", NOW).assumed == ""


@pytest.mark.parametrize(
    "text", ["", "noon", "2026-12-22", "25:00", "2026-13-01 10:00", "10:00 Nowhere/At_All", "10"]
)
def test_invalid_time_is_refused_with_examples(text: str) -> None:
    with pytest.raises(SettingsError) as refused:
        parse(text, NOW)
    assert refused.value.hint


def backup(ended: float) -> Backup:
    return Backup(f"at{ended:g}", "full", ended - 1, ended, 10**9)


def chosen(at: float, restores: list[Restored]) -> tuple[str, str] | None:
    source = source_of(at, [backup(ended) for ended in (10, 20, 40, 80)], restores)
    return (source.backup.label, source.timeline) if source else None


def test_the_last_backup_before_the_time() -> None:
    assert chosen(25, []) == ("at20", "latest")
    assert chosen(20, []) == ("at20", "latest")
    assert chosen(9, []) is None


def test_after_a_restore_a_time_means_what_was_served_then() -> None:
    # At 50 the cluster stopped, went back to 30 and served again from 60 on.
    restores = [Restored(target=30, stopped=50, resumed=60, timeline=3)]
    assert chosen(45, restores) == ("at40", "3"), "the abandoned branch, with its own backup"
    assert chosen(25, restores) == ("at20", "3")
    assert chosen(70, restores) == ("at20", "latest"), "the backup of 40 has changes that are gone"
    assert chosen(90, restores) == ("at80", "latest")


def test_a_restore_can_be_undone_by_another_one() -> None:
    # Back to 30, and then to the moment before that restore.
    restores = [
        Restored(target=30, stopped=50, resumed=60, timeline=3),
        Restored(target=49, stopped=70, resumed=75, timeline=5),
    ]
    assert chosen(78, restores) == ("at40", "latest"), "at 78 the cluster has what it had at 49"
    assert chosen(65, restores) == ("at20", "5")
    assert chosen(45, restores) == ("at40", "3")
