"""Data from a dump or from an earlier time, as the application sees it. Each test can run alone."""

import time
from datetime import UTC, datetime

import pytest

from bulkhead.cluster.patroni import as_application
from bulkhead.config import inventory
from bulkhead.errors import RefusedError
from tests.lab_operator import bulkhead, healthy_status, on, take_backup
from tests.ordinary import changes
from tests.scenario import only_long, wait_until
from tests.sequence.site import Site

pytestmark = only_long
HOSTS = ("host1", "host2", "host3")


@pytest.fixture
def column() -> str:
    """The live release's name for a row's number, which other tests rename."""
    changes.checkout(int(on("host1", "cat /srv/journal/current/app/edition")))
    return changes.number_field()


def add_row(site: Site) -> int:
    number = int(time.time() * 1000)  # above the numbers of earlier tests
    assert site.request("POST", f"/rows/{number}", site.addresses[0])
    return number


def as_role(host: str, query: str) -> str:
    return on(host, as_application("journal", "-qAt", f"--command={query}"))


def execute(statement: str) -> None:
    code = f"from django.db import connection; connection.cursor().execute({statement!r})"
    bulkhead("app.run", "python", "manage.py", "shell", "-c", code)


def test_dump_in_another_schema_is_served(tmp_path, column: str) -> None:
    healthy_status()
    site = Site(inventory.load())
    number = add_row(site)
    original, moved, again = (tmp_path / name for name in ("original", "moved", "again"))
    bulkhead("db.dump", str(original))
    sql = on("host1", "cd / && runuser -u postgres -- pg_dump journal").replace("public.", "old_app.")
    sql = sql.replace("\nSET row_security = off;", "\nCREATE SCHEMA old_app;") + "\n"
    policy = "CREATE POLICY p ON old_app.entries_row TO reporting USING (true);\n"
    end = "-- PostgreSQL database dump complete"
    moved.write_text(sql.replace(end, policy + end))
    assert "reporting" in bulkhead("db.load", str(moved), "--dry-run", exit_code=RefusedError.exit_code)
    moved.write_text(sql)
    try:
        bulkhead("db.load", str(moved), "--no-backup", "--yes")
        bulkhead("db.dump", str(again))
        bulkhead("db.load", str(again), "--no-backup", "--yes")
        bulkhead("app.run", "python", "manage.py", "migrate", "--check")
        assert number in site.request("GET", "/rows", site.addresses[0])
        query = f"SELECT DISTINCT current_schema FROM entries_row WHERE {column} = {number}"
        assert [as_role(host, query) for host in HOSTS] == ["old_app"] * 3
    finally:
        bulkhead("db.load", str(original), "--no-backup", "--yes")
        for host in HOSTS:
            bulkhead("undrain", host, "--yes")
    assert not any(on(host, "find /var/tmp -maxdepth 1 -name 'bulkhead-trial-*'") for host in HOSTS)


def test_one_table_arrives_beside_the_live_one(column: str) -> None:
    healthy_status()
    site = Site(inventory.load())
    take_backup()
    deleted = add_row(site)
    restore = ("db.restore", "--to", f"{datetime.now(UTC):%F %T.%f} UTC", "--table", "entries_row", "--yes")
    later = add_row(site)
    execute(f"DELETE FROM entries_row WHERE {column} = {deleted}")
    try:
        bulkhead(*restore)
        exists = "SELECT to_regclass('entries_row_restored')"
        wait_until(lambda: as_role("host1", exists), 30, "host1 has the restored table")
        query = f"SELECT {column} FROM entries_row_restored WHERE {column} IN ({deleted}, {later})"
        assert as_role("host1", query) == str(deleted)
        assert {deleted, later} & set(site.request("GET", "/rows", site.addresses[0])) == {later}
        bulkhead(*restore, exit_code=RefusedError.exit_code)
        assert "_restored" not in bulkhead("deploy", "--dry-run")
        assert not any(on(host, "find /var/lib/postgresql -path '*/restore/copy' -prune") for host in HOSTS)
    finally:
        execute("DROP TABLE IF EXISTS entries_row_restored")
    healthy_status()
