"""An operator drops a table while clients write, and gets it back."""

import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest
from cluster import APPLICATION, MEMBERS, backups, bulkhead, numbering, sql, wait_until_whole

from tests.scenario import only_long, wait_until

NUMBERS = f"SET ROLE {APPLICATION}; DROP TABLE IF EXISTS numbers; CREATE TABLE numbers (run text, number int)"


@pytest.fixture(autouse=True)
def whole_cluster() -> Iterator[None]:
    wait_until_whole()
    yield
    wait_until_whole()


def drop_the_table(leader: str) -> str:
    """Drops the table and returns the second before the drop, in UTC."""
    time.sleep(1.1)  # the target second must end before the drop
    before = datetime.now(UTC).replace(microsecond=0)
    sql(leader, "DROP TABLE numbers")
    return f"{before:%Y-%m-%d %H:%M:%S} UTC"


def test_a_dropped_table_comes_back() -> None:
    leader = wait_until_whole()
    sql(leader, NUMBERS)
    with numbering("drop") as numbers:
        time.sleep(2)  # rows before
        before = drop_the_table(leader)
        dropped = datetime.strptime(before, "%Y-%m-%d %H:%M:%S UTC").replace(tzinfo=UTC).timestamp()
        printed = bulkhead("db.restore", "--to", before, "--yes")
        restored = time.time()
        new = wait_until_whole()
        time.sleep(1)  # rows after
    assert "accepts writes" in printed
    (first,) = [each for each in backups(new) if f"are in the backup {each['label']}." in printed]
    assert first["timestamp"]["start"] >= dropped
    kept = numbers.until(dropped)
    assert len(kept) > 20
    assert max(numbers.acknowledged.values()) > restored, "the client writes again, without a restart"
    for member in MEMBERS:
        rows = set(map(int, sql(member, "SELECT number FROM numbers WHERE run = 'drop'").split()))
        assert kept - rows == set(), f"rows that {member} lacks"
    assert new != leader


@only_long
def test_a_drill_right_after_a_restore() -> None:
    leader = wait_until_whole()
    timeline = sql(leader, "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    wait_until(
        lambda: backups(leader)[-1]["archive"]["stop"].startswith(timeline), 60, "there is a new backup"
    )
    assert "tables and indexes are sound" in bulkhead("db.drill", "--yes")
