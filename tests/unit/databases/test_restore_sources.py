"""Which backup and timeline a repository offers for a time, and which times are refused."""

from dataclasses import asdict
from datetime import UTC, datetime

import pytest

from bulkhead.errors import RefusedError
from bulkhead.node.database_restore.sources import best, source_in
from bulkhead.node.database_restore.survivor import can_catch_up
from bulkhead.node.postgres_backup.archive import Archive, missing
from bulkhead.node.postgres_backup.plan import DAY_SECONDS, Backup, expired
from bulkhead.node.postgres_backup.repository import Database
from bulkhead.node.postgres_backup.timelines import NO_TARGET, SEGMENT_BYTES
from bulkhead.operations.skeleton.moment import moment_of
from bulkhead.operations.tiers.databases.restore.choice import source_from
from bulkhead.operations.tiers.databases.restore.clients import migrations_in


class Listing:
    """A repository's file names and times. Segment N is archived at 100 * N, unless `delay` is given."""

    def __init__(self, number=1):
        self.number, self.name = number, f"backup{number}"
        self.directories, self.histories, self.texts, self.backups = {}, {}, {}, []

    def wal(self, timeline, *numbers, delay=0):
        files = self.directories.setdefault(f"{timeline:08X}00000000", {})
        for number in numbers:
            files[f"{timeline:08X}{number:016X}-{'0' * 40}.zst"] = {"time": 100 * number + delay}
        return self

    def fork(self, timeline, parent, segment, at, reason=NO_TARGET):
        line = f"{parent}\t0/{segment * SEGMENT_BYTES + 160:X}\t{reason}\n"
        self.texts[timeline] = f"{self.texts.get(parent, '')}\n{line}"
        self.histories[f"{timeline:08X}.history"] = {"type": "file", "time": at}
        return self

    def backup(self, label, timeline, segment, ended):
        wal = f"{timeline:08X}{segment:016X}"
        position = segment * SEGMENT_BYTES + 80
        self.backups.append(Backup(label, "full", ended - 1, ended, wal, wal, 0, last_position=position))
        return self

    def files(self, directory):
        if directory == "wal":
            return {**{name: {"type": "path"} for name in self.directories}, **self.histories}
        return self.directories[directory.removeprefix("wal/")]

    def read(self, path):
        return self.texts[int(path.removeprefix("wal/")[:8], 16)]

    @property
    def archive(self):
        return Archive(self, "wal")

    def source(self, at, system_id="7"):
        return source_in(self.archive, Database(system_id, "wal", self.backups), at)


def restored():
    """Served timeline 1 until 1000, was rewound to 450, and serves timeline 2 since 1050."""
    listing = Listing().wal(1, *range(1, 11)).backup("old", 1, 1, 100).backup("undone", 1, 8, 800)
    return listing.fork(2, 1, 5, 1050, "before 1970-01-01 00:07:31+00").wal(2, 5, 6, 7, delay=600)


def choose(source, at, live_timeline=None):
    report = {"source": asdict(source), "first_backup": 100, "unreadable": {}}
    return source_from(report, None if at is None else moment_of(at), live_timeline)


@pytest.mark.parametrize(
    ("at", "label", "timeline"), [(300, "old", 1), (900, "undone", 1), (1200, "old", 2), (None, "old", 2)]
)
def test_a_time_means_the_timeline_that_served_then(at, label, timeline):
    source = restored().source(at)
    assert (source.backup.label, source.timeline) == (label, timeline)


def test_the_downtime_of_an_earlier_restore_is_refused():
    with pytest.raises(RefusedError, match=r"from .*00:16:40 UTC.* to .*00:17:31 UTC"):
        choose(restored().source(1020), 1020, live_timeline=2)


def test_a_time_after_the_archives_end_needs_a_primary():
    source = restored().source(1400)
    assert choose(source, 1400, live_timeline=2).timeline == "2"
    with pytest.raises(RefusedError) as refused:
        choose(source, 1400)
    assert "--to latest" in refused.value.hint


def test_the_last_seconds_before_a_failover_are_on_the_next_timeline():
    listing = Listing().wal(1, 1, 2, 3).backup("first", 1, 1, 100).fork(2, 1, 4, 380).wal(2, 4, 5)
    source = listing.source(350)
    assert (source.timeline, source.reaches(350)) == (2, True)


def test_a_failover_that_lost_commits_is_not_followed():
    listing = (
        Listing().wal(1, 1, 2, 3, 4, 5).backup("first", 1, 1, 100).fork(2, 1, 3, 600).wal(2, 3, delay=400)
    )
    assert listing.source(450).timeline == 1


def test_a_restore_to_before_a_failover_leaves_the_first_timeline_at_its_target():
    listing = Listing().wal(1, *range(1, 8)).backup("old", 1, 1, 100).backup("undone", 1, 6, 600)
    listing.fork(2, 1, 8, 780).wal(2, 8, 9).fork(3, 2, 4, 1000, "before noon").wal(3, 4, 5, 6, delay=700)
    source = listing.source(None)
    assert (source.backup.label, source.timeline, source.last_segment) == ("old", 3, 6)


def test_an_abandoned_timeline_hides_no_gap():
    listing = restored().wal(2, 9, delay=600)
    archive = listing.archive
    assert missing(archive.segments(archive.history(2), 1), 1, ()) == [8]
    with pytest.raises(RefusedError, match="archive ends"):
        choose(listing.source(1450), 1450, live_timeline=2)
    listing.backup("later", 2, 9, 1500)
    with pytest.raises(RefusedError, match="WAL is missing"):
        choose(listing.source(1450), 1450, live_timeline=2)
    assert choose(listing.source(1250), 1250).backup.label == "old"


def test_a_timeline_without_its_history_file_is_restored_as_current():
    source = Listing().wal(3, 1, 2, 3).backup("first", 3, 1, 100).source(250)
    assert choose(source, 250).timeline == "current"


def test_a_history_file_that_was_sent_again_does_not_hide_its_timeline():
    listing = Listing().fork(2, 1, 1, 9000, "before noon").wal(2, 1, 2, 3).backup("first", 2, 1, 100)
    assert listing.source(250).timeline == 2


def test_the_repository_with_the_time_wins_over_one_that_was_down():
    stale = Listing(1).wal(1, 1, 2, 3).backup("stale", 1, 2, 200)
    good = Listing(2).wal(1, *range(1, 9)).backup("good", 1, 1, 100)
    for at in (700, None):
        assert best([stale.source(at), good.source(at)], at).repository == 2


def test_a_time_before_an_empty_start_means_the_earlier_database():
    earlier = Listing().wal(1, *range(1, 9)).backup("earlier", 1, 1, 100)
    later = Listing().wal(1, 1, 2, delay=900).backup("later", 1, 1, 1000)
    assert later.source(500) is None
    for at in (1050, None):
        assert best([earlier.source(at, "7"), later.source(at, "8")], at).system_id == "8"


@pytest.mark.parametrize(
    ("timeline", "segment", "can"), [(1, 3, True), (2, 6, True), (1, 9, False), (1, 0, False)]
)
def test_a_survivor_catches_up_only_along_the_archives_history(timeline, segment, can):
    listing = restored()
    assert can_catch_up(listing.archive, listing.source(None), timeline, segment * SEGMENT_BYTES) is can


def test_retention_keeps_the_full_backup_that_the_oldest_time_needs():
    listing = Listing()
    for days in (30, 20, 10, 3):
        listing.backup(f"{days} days", 1, 1, -days * DAY_SECONDS)
    assert [backup.label for backup in expired(listing.backups, 0, 7)] == ["30 days", "20 days"]


def test_the_ledger_names_migrations_if_the_database_cannot():
    def deploy(release, at, said):
        return [{"event": "began", "release": release}, {"event": "migrated", "at": at, "said": said}]

    past = [
        deploy("a", "2026-01-01T10:00:00Z", "  Applying shop.0001_initial... OK"),
        deploy("b", "2026-01-01T12:00:00Z", "Running migrations:\n  Applying shop.0002_price... OK"),
        deploy("c", "2026-01-01T13:00:00Z", "  No migrations to apply."),
        deploy("d", "2026-01-01T14:00:00Z", "upgrade 1a -> 2b\ndone"),
    ]
    at = datetime(2026, 1, 1, 11, tzinfo=UTC).timestamp()
    assert migrations_in(past, at) == ["shop.0002_price", "those of d"]
