"""A copy beside the live cluster."""

import subprocess
import time
from datetime import UTC, datetime

from cluster import MEMBERS, bulkhead, connections, now, sql, wait_until_healthy

from bulkhead.config.places import project
from bulkhead.operations.commands.restore.copy import SOCKET
from tests.scenario import only_long

pytestmark = only_long


def test_copy_has_a_dropped_table() -> None:
    leader = wait_until_healthy()
    host = next(name for name in MEMBERS if name != leader)
    sql(leader, "DROP TABLE IF EXISTS orders, kept")
    sql(leader, "CREATE TABLE orders AS SELECT generate_series(1, 1000) AS number")
    time.sleep(1.1)  # the target second must end before the drop
    before = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
    sql(leader, "DROP TABLE orders; CREATE TABLE kept AS SELECT 1")
    output = bulkhead("db.restore", "--to", before, "--into", host, "--yes")
    try:
        (command,) = (line for line in output.splitlines() if "psql" in line)
        query = b"COPY (SELECT count(*) FROM orders) TO STDOUT"
        rows = subprocess.check_output(command, shell=True, input=query, timeout=60, cwd=project())  # noqa: S602 - as typed
        assert rows.strip() == b"1000"
        assert sql(leader, "SELECT count(*) FROM kept") == "1"
        listening = connections.run(MEMBERS[host], "ss -Hltn 'sport = :5432'").stdout
        assert len(listening.splitlines()) == 1, "only the live member accepts connections from outside"
    finally:
        bulkhead("db.restore", "--into", host, "--remove", "--yes")
    left = connections.run(MEMBERS[host], "ls /var/lib/postgresql/restore").stdout
    assert "copy" not in left


def test_invalid_target_time_stops_nothing() -> None:
    leader = wait_until_healthy()
    assert "no backup from before" in bulkhead("db.restore", "--to", "2020-01-01 10:00", "--yes", code=3)
    assert "in the future" in bulkhead("db.restore", "--to", "2999-01-01 10:00", "--yes", code=3)
    assert "Examples" in bulkhead("db.restore", "--to", "noon", "--yes", code=2)
    assert wait_until_healthy() == leader


def test_a_copy_starts_no_subscription() -> None:
    leader = wait_until_healthy()
    host = next(name for name in MEMBERS if name != leader)
    options = "connect = false, slot_name = 'elsewhere'"
    sql(leader, f"CREATE SUBSCRIPTION other CONNECTION 'host=/nonexistent' PUBLICATION p WITH ({options})")
    sql(leader, "ALTER SUBSCRIPTION other ENABLE")
    target = now()
    sql(leader, "ALTER SUBSCRIPTION other DISABLE; ALTER SUBSCRIPTION other SET (slot_name = NONE)")
    sql(leader, "DROP SUBSCRIPTION other")
    bulkhead("db.restore", "--to", target, "--into", host, "--yes")
    try:
        query = "SELECT subenabled, current_setting('max_logical_replication_workers') FROM pg_subscription"
        psql = f'cd / && sudo -u postgres psql -h {SOCKET} -qtAc "{query}"'
        assert connections.run(MEMBERS[host], psql).stdout.strip() == "t|0"
    finally:
        bulkhead("db.restore", "--into", host, "--remove", "--yes")
