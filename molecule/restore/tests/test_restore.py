"""An operator drops a table while clients write, and restores it with point-in-time recovery."""

import json
import time
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest
from cluster import (
    APPLICATION,
    MEMBERS,
    NUMBERS,
    backups,
    bulkhead,
    connections,
    inventory,
    login,
    now,
    numbering,
    sql,
    wait_until_healthy,
)

from bulkhead.node.database_import.objects import closing_statements
from tests.scenario import only_long, wait_until


@pytest.fixture(autouse=True)
def healthy_cluster() -> Iterator[None]:
    wait_until_healthy()
    yield
    wait_until_healthy()


def drop_the_table(leader: str) -> str:
    """Drops the table and returns the second before the drop, in UTC."""
    time.sleep(1.1)  # the target second must end before the drop
    before = datetime.now(UTC).replace(microsecond=0)
    sql(leader, "DROP TABLE numbers")
    return f"{before:%Y-%m-%d %H:%M:%S} UTC"


@only_long
def test_point_in_time_recovery_restores_a_dropped_table() -> None:
    leader = wait_until_healthy()
    sql(leader, NUMBERS)
    with numbering("drop") as numbers:
        time.sleep(2)  # rows before
        before = drop_the_table(leader)
        dropped = datetime.strptime(before, "%Y-%m-%d %H:%M:%S UTC").replace(tzinfo=UTC).timestamp()
        output = bulkhead("db.restore", "--to", before, "--yes")
        restored = time.time()
        new = wait_until_healthy()
        time.sleep(1)  # rows after
    assert "accepts writes" in output
    (first,) = [backup for backup in backups(new) if f"is in backup {backup['label']}." in output]
    assert first["timestamp"]["start"] >= dropped
    kept = numbers.until(dropped)
    assert len(kept) > 20
    assert max(numbers.acknowledged.values()) > restored, "the client did not resume writing"
    for member in MEMBERS:
        rows = set(map(int, sql(member, "SELECT number FROM numbers WHERE run = 'drop'").split()))
        assert kept - rows == set(), f"rows that {member} lacks"
    assert new != leader


def test_restore_reuses_no_id() -> None:
    primary = wait_until_healthy()
    sql(primary, "DROP SEQUENCE IF EXISTS orders, dropped; CREATE SEQUENCE orders; CREATE SEQUENCE dropped")
    target = now()
    sql(primary, "SELECT setval('orders', 1042), setval('dropped', 1042); DROP SEQUENCE dropped")

    bulkhead("db.restore", "--to", target, "--no-backup", "--yes")

    primary = wait_until_healthy()
    assert sql(primary, "SELECT nextval('orders')") == "1043"
    assert int(sql(primary, "SELECT nextval('dropped')")) > 1042


def can_log_in(host: str, credentials: dict[str, str]) -> bool:
    program = "import json, sys, psycopg2; psycopg2.connect(**json.load(sys.stdin))"
    settings = json.dumps({**credentials, "host": MEMBERS[host].address, "sslmode": "require"})
    client = inventory.host("client1")
    return connections.run(client, f"python3 -c '{program}'", input=settings, check=False).code == 0


def test_restore_across_a_rotation_uses_the_current_logins() -> None:
    primary = wait_until_healthy()
    sql(primary, NUMBERS)
    with numbering("before") as before:
        old_login = login()
        assert can_log_in(primary, old_login)
    target = now()
    migrations = "django_migrations AS SELECT 1 AS id, 'shop' AS app, '0002_drop' AS name, now() AS applied"
    sql(primary, f"DROP TABLE numbers; SET ROLE {APPLICATION}; CREATE TABLE {migrations}")
    bulkhead("secrets", "--rotate")
    bulkhead("converge", "databases")

    assert "shop.0002_drop" in bulkhead("db.restore", "--to", target, "--yes")

    primary = wait_until_healthy()  # the standbys were cloned with the new replication password
    assert not can_log_in(primary, old_login)
    with numbering("after") as after:
        assert login() != old_login
    for rows in (before, after):
        assert not rows.lacking(sql(primary, f"SELECT number FROM numbers WHERE run = '{rows.run}'"))


@only_long
def test_restore_to_a_time_during_an_import_cancels_it() -> None:
    primary = wait_until_healthy()
    subscription = "SUBSCRIPTION bulkhead_import"
    sql(primary, "CREATE SCHEMA bulkhead_import")
    sql(primary, f"CREATE {subscription} CONNECTION 'host=/nonexistent' PUBLICATION p WITH (connect = false)")
    sql(primary, f"ALTER {subscription} ENABLE")
    sql(primary, "; ".join(closing_statements(APPLICATION)))

    output = bulkhead("db.restore", "--to", now(), "--no-backup", "--yes")

    assert "an import had not cut over" in output
    primary = wait_until_healthy()
    assert sql(primary, "SELECT count(*) FROM pg_subscription") == "0"
    sql(primary, NUMBERS)
    with numbering("reopened") as rows:
        pass
    assert rows.acknowledged


@only_long
def test_drill_passes_right_after_a_restore() -> None:
    leader = wait_until_healthy()
    timeline = sql(leader, "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)")
    wait_until(
        lambda: backups(leader)[-1]["archive"]["stop"].startswith(timeline), 60, "there is a new backup"
    )
    assert "tables and indexes are intact" in bulkhead("db.drill", "--yes")
