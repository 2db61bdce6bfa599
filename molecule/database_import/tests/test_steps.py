"""Single steps of an import, run on the primary against small databases. Each test starts from an empty pair.

They run after test_import.py, which turns on logical decoding at the source.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from test_import import MEMBERS, OLD, SECRETS, STATE

from bulkhead.cluster.programs import AS_POSTGRES, Probe
from bulkhead.node.database_import.objects import removal_statements
from bulkhead.operations.commands.database_import.cluster import REFUSED
from tests.scenario import only_long, wait_until

pytestmark = only_long

ITEMS = """
    CREATE TABLE items (id int PRIMARY KEY, name varchar(20) CHECK (name NOT IN ('x', 'y')), price int);
    CREATE VIEW names AS SELECT name FROM items;
    CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql AS 'SELECT 2 * $1';
    INSERT INTO items VALUES (1, 'one', 10), (2, 'two', 20);
"""
LEFTOVERS = """
    SELECT subname FROM pg_subscription UNION ALL SELECT pubname FROM pg_publication
    UNION ALL SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'
    UNION ALL SELECT nspname FROM pg_namespace WHERE nspname ~ 'bulkhead'
    UNION ALL SELECT rolname FROM pg_roles WHERE rolname ~ 'bulkhead'
    UNION ALL SELECT datname FROM pg_database WHERE datname ~ 'bulkhead'
    UNION ALL SELECT roname FROM pg_replication_origin
    UNION ALL SELECT setconfig::text FROM pg_db_role_setting WHERE setconfig::text ~ 'read_only'"""
INDEXES = "SELECT string_agg(indexname, ' ' ORDER BY indexname) FROM pg_indexes WHERE tablename = 'items'"


def ssh(host: str, command: str) -> list[str]:
    shared = ["-o", "ControlMaster=auto", "-o", "ControlPersist=20", "-o", "ControlPath=~/.ansible/cp/%C"]
    return ["ssh", "-F", str(STATE / "ssh_config"), *shared, host, command]


def run(host: str, command: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(ssh(host, command), input=text, capture_output=True, text=True, timeout=300)


def psql(host: str, database: str, script: str) -> str:
    result = run(host, f"cd / && sudo -u postgres psql -XqtA -v ON_ERROR_STOP=1 '{database}'", script)
    assert result.returncode == 0, result.stderr
    return result.stdout.strip()


def removal(database: str = "forge", owner: str = "forge") -> str:
    return ";\n".join(removal_statements(database, owner))


@dataclass(frozen=True)
class Pair:
    primary: str

    def source(self, script: str) -> str:
        return psql("old1", "small", f"SET default_transaction_read_only = off; {script}")

    def cluster(self, script: str) -> str:
        return psql(self.primary, "forge", script)

    def attempt(self, step: str, **settings: Any) -> subprocess.CompletedProcess[str]:
        password = (STATE / "old_password").read_text().strip()
        request = {
            "step": step,
            "conninfo": f"host={OLD} dbname=small user=mover password={password}",
            "database": "forge",
            "owner": "forge",
            "members": list(MEMBERS.values()),
            "patience": 60,
            "way_back": True,
            **settings,
        }
        command = Probe("database_import", AS_POSTGRES).command()
        return run(self.primary, f"sudo sh -c '{command}'", json.dumps({"request": json.dumps(request)}))

    def step(self, step: str, **settings: Any) -> Any:
        result = self.attempt(step, **settings)
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)

    def copy(self, schema: str = ITEMS) -> None:
        """Imports the rows, without the postponed indexes."""
        self.source(schema)
        self.step("start")
        copying = "SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'"
        wait_until(lambda: self.cluster(copying) == "0", 90, "every table is copied", poll_seconds=1)

    def session(self, login: str) -> subprocess.Popen[str]:
        """An application's open psql session in the cluster."""
        connect = f"PGPASSWORD=$password psql -XqtA -h {MEMBERS[self.primary]} -U {login} forge"
        session = subprocess.Popen(
            ssh("old1", f"read -r password; {connect} 2>&1"),  # psql's errors, but not the warnings of ssh
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip
        assert session.stdin
        assert session.stdout
        session.stdin.write(f"{SECRETS['postgres_application_password']}\nSELECT 'connected';\n")
        session.stdin.flush()
        assert session.stdout.readline() == "connected\n"
        return session


@pytest.fixture(scope="module")
def primary() -> str:
    return next(host for host in MEMBERS if psql(host, "postgres", "SELECT pg_is_in_recovery()") == "f")


@pytest.fixture
def pair(primary: str) -> Iterator[Pair]:
    pair = Pair(primary)
    pair.cluster("DROP OWNED BY forge CASCADE")
    psql("old1", "postgres", "DROP DATABASE IF EXISTS small; CREATE DATABASE small")
    yield pair
    pair.cluster(removal())
    psql("old1", "small", removal("small", "shop"))


def test_rotated_login_cannot_write_to_the_closed_cluster(pair: Pair) -> None:
    password = SECRETS["postgres_application_password"]
    pair.cluster(
        f"DROP ROLE IF EXISTS forge_2; CREATE ROLE forge_2 LOGIN IN ROLE forge PASSWORD '{password}';"
        " ALTER ROLE forge_2 SET role = forge"
    )
    pair.copy()
    pair.step("complete")
    insert = "INSERT INTO items VALUES ({}, 'new', 1);\n"
    assert "read-only transaction" in pair.session("forge_2").communicate(insert.format(3))[0]
    pair.cluster("CREATE EXTENSION citext; DROP EXTENSION citext")  # as a converge does

    pair.step("switch")
    pair.step("settle", settled="switch")
    assert pair.session("forge_2").communicate(insert.format(4))[0] == ""
    connected = pair.session("forge_2")
    pair.step("back")
    assert "terminating connection" in connected.communicate(insert.format(5))[0]
    assert "read-only transaction" in pair.session("forge_2").communicate(insert.format(6))[0]
    ids = "SELECT array_agg(id ORDER BY id) FROM items"
    assert pair.cluster(ids) == pair.source(ids) == "{1,2,4}"


def test_import_that_an_earlier_version_closed_can_switch(pair: Pair) -> None:
    pair.copy()
    pair.step("complete")
    pair.cluster(
        "ALTER DATABASE forge RESET ALL; ALTER ROLE postgres IN DATABASE forge RESET ALL;"
        " ALTER ROLE forge IN DATABASE forge SET default_transaction_read_only = on"
    )
    assert pair.step("look")["cluster"]["closed"]
    pair.step("switch")
    assert pair.session("forge").communicate("INSERT INTO items VALUES (3, 'new', 1);\n")[0] == ""


def test_tables_without_replica_identity_are_not_published(pair: Pair) -> None:
    pair.source("""
        CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE);
        CREATE TABLE dropped (id int NOT NULL, other int PRIMARY KEY);
        CREATE TABLE indexed (id int NOT NULL);
        CREATE TABLE keyed (id int PRIMARY KEY);
        CREATE TABLE whole (id int PRIMARY KEY DEFERRABLE);
        CREATE UNIQUE INDEX dropped_id ON dropped (id);
        CREATE UNIQUE INDEX indexed_id ON indexed (id);
        ALTER TABLE dropped REPLICA IDENTITY USING INDEX dropped_id;
        ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id;
        ALTER TABLE whole REPLICA IDENTITY FULL;
        DROP INDEX dropped_id""")
    assert pair.step("look")["source"]["unidentified"] == ["public.deferred", "public.dropped"]
    assert pair.attempt("start").returncode == REFUSED
    pair.source("UPDATE deferred SET id = 1; UPDATE dropped SET id = 1")


def test_schema_changes_block_the_switch_until_both_sides_have_them(pair: Pair) -> None:
    pair.copy()
    pair.step("complete")
    migration = """
        CREATE UNIQUE INDEX items_name ON items (name);
        ALTER TABLE items ALTER price SET NOT NULL, ADD CHECK (name NOT IN ('a', 'b'));
        CREATE OR REPLACE VIEW names AS SELECT name FROM items WHERE price > 0;
        CREATE OR REPLACE FUNCTION twice(int) RETURNS int LANGUAGE sql AS 'SELECT $1 + $1';
        CREATE TRIGGER quiet BEFORE UPDATE ON items
            FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()"""
    pair.source(migration)
    refused = pair.attempt("switch")
    assert refused.returncode == REFUSED
    for name in ("items_name", "table public.items", "public.names", "twice(integer)", "items quiet"):
        assert name in refused.stderr
    assert not pair.step("look")["source"]["closed"]

    pair.cluster(f"SET ROLE forge; {migration}")
    pair.step("switch")
    pair.step("settle", settled="switch")
    pair.cluster("ALTER TABLE items ALTER price SET DEFAULT 1")
    assert "table public.items differs" in pair.attempt("back").stderr
    assert pair.cluster("SELECT count(*) FROM pg_database WHERE datname ~ 'bulkhead'") == "0"


def test_finished_indexes_survive_a_failed_one(pair: Pair) -> None:
    indexes = "CREATE INDEX a ON items (name); CREATE UNIQUE INDEX b ON items (price);"
    pair.copy(
        f"{ITEMS} {indexes} CREATE INDEX c ON items (id) WHERE name LIKE '%o'; CREATE INDEX d ON items (id)"
    )
    pair.cluster("INSERT INTO items VALUES (3, 'duplicate', 10)")
    assert pair.attempt("complete").returncode == REFUSED
    assert pair.cluster(INDEXES) == "a items_pkey"

    pair.cluster("DELETE FROM items WHERE id = 3")
    assert pair.step("complete", seconds=0) == 2
    pair.source("INSERT INTO items VALUES (4, 'meanwhile', 40)")
    pair.step("catch_up", seconds=60)
    assert pair.cluster("SELECT name FROM items WHERE id = 4") == "meanwhile"
    assert pair.step("complete") == 0
    assert pair.cluster(INDEXES) == "a b c d items_pkey"
    assert not pair.step("progress")["incomplete"]


def test_subscription_outlasts_a_silent_source(pair: Pair) -> None:
    """A source is as silent while it decodes a large transaction on tables that it does not publish."""
    pair.copy()
    worker = "SELECT pid FROM pg_stat_subscription WHERE relid IS NULL"
    before = pair.cluster(worker)
    sender = int(
        pair.source("SELECT active_pid FROM pg_replication_slots WHERE slot_name = 'bulkhead_import'")
    )
    assert run("old1", f"sudo kill -STOP {sender}; sleep 32; sudo kill -CONT {sender}").returncode == 0
    assert pair.cluster(worker) == before


def test_inspection_reports_what_is_not_copied(pair: Pair) -> None:
    files = {
        "jobs.control": "default_version = '1'",
        "jobs--1.sql": "CREATE TABLE jobs (own bool); CREATE TABLE presets AS SELECT false AS own;"
        " SELECT pg_extension_config_dump('jobs', '');"
        " SELECT pg_extension_config_dump('presets', 'WHERE own');",
    }
    for name, text in files.items():
        run("old1", f"sudo tee /usr/share/postgresql/15/extension/{name}", text)
    pair.source("""
        CREATE EXTENSION jobs; INSERT INTO jobs VALUES (true);
        ALTER DATABASE small SET search_path = shop, public;
        ALTER DATABASE small SET work_mem = '9MB';
        ALTER ROLE shop IN DATABASE small SET statement_timeout = '1min';
        ALTER ROLE shop IN DATABASE small SET default_transaction_read_only = false""")
    pair.cluster("ALTER DATABASE forge SET work_mem = '9MB'")
    facts = pair.step("look")["source"]
    pair.cluster("ALTER DATABASE forge RESET work_mem")
    assert facts["extension_data"] == ["public.jobs"]
    assert facts["settings"] == ["search_path", "statement_timeout (role shop)"]
    assert facts["always_writable"] == [["shop", True]]


def test_inspection_reports_the_wal_limit(pair: Pair) -> None:
    assert pair.step("look")["source"]["wal_retention"] is None
    restart = "sudo systemctl restart postgresql@15-main"
    settings = {"max_slot_wal_keep_size": "2GB", "archive_mode": "on", "archive_timeout": "60s"}
    pair.source("".join(f"ALTER SYSTEM SET {name} = '{value}';" for name, value in settings.items()))
    try:
        run("old1", restart)
        retention = pair.step("look")["source"]["wal_retention"]
    finally:
        pair.source("".join(f"ALTER SYSTEM RESET {name};" for name in settings))
        run("old1", restart)
    assert retention["bytes"] == 2**31
    assert retention["bytes_per_second"] == pytest.approx(2**24 / 60, rel=0.1)


def test_removal_without_an_import_changes_nothing(pair: Pair) -> None:
    pair.cluster(
        "CREATE ROLE bulkhead_import SUPERUSER; ALTER DATABASE forge SET default_transaction_read_only = on"
    )
    before = pair.cluster(LEFTOVERS)
    pair.cluster(removal())
    after = pair.cluster(LEFTOVERS)
    psql(pair.primary, "postgres", "DROP ROLE bulkhead_import; ALTER DATABASE forge RESET ALL")
    assert before == after != ""


def test_removal_during_the_copy_does_not_contact_the_source(pair: Pair) -> None:
    pair.copy()
    # A table whose copy keeps failing.
    pair.source("CREATE TABLE stuck (id int PRIMARY KEY); INSERT INTO stuck VALUES (1)")
    pair.cluster("SET ROLE forge; CREATE TABLE stuck (id int CHECK (id < 0))")
    pair.step("start")
    pair.cluster("ALTER SUBSCRIPTION bulkhead_import DISABLE")
    workers = "SELECT count(pid) FROM pg_stat_subscription"
    wait_until(lambda: pair.cluster(workers) == "0", 30, "the workers have stopped")
    pair.source("ALTER SYSTEM SET log_connections = on; SELECT pg_reload_conf()")
    logins = "sudo grep -c 'authorized: user=mover' /var/log/postgresql/postgresql-15-main.log"
    before = int(run("old1", logins).stdout)
    pair.cluster(removal())
    after = int(run("old1", logins).stdout)
    pair.source("ALTER SYSTEM RESET log_connections; SELECT pg_reload_conf()")
    assert after == before
    assert pair.cluster(LEFTOVERS) == ""
    assert pair.session("forge").communicate("INSERT INTO items VALUES (3, 'new', 1);\n")[0] == ""


def test_removal_after_the_switch_keeps_the_rows(pair: Pair) -> None:
    pair.copy()
    pair.step("complete")
    pair.step("switch")
    following = "SELECT active FROM pg_replication_slots WHERE slot_name = 'bulkhead_back'"
    wait_until(lambda: pair.cluster(following) == "t", 30, "the source replicates from the cluster")
    pair.cluster(removal())
    assert pair.cluster(LEFTOVERS) == ""
    assert pair.cluster("SELECT count(*) FROM items") == "2"
    psql("old1", "small", removal("small", "shop"))  # as in a cluster that was the source of an upgrade
    assert psql("old1", "small", "SHOW default_transaction_read_only") == "off"
    assert pair.source("SELECT count(*) FROM pg_subscription") == "0"
