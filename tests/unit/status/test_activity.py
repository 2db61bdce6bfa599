"""`status` names blocking sessions and the pending clean-up. The probe runs against a real PostgreSQL."""

import json
import shlex
import shutil
import subprocess
from contextlib import ExitStack
from dataclasses import asdict, replace

import pytest
from cluster_fakes import facts, inventory, parts_of
from finding_checks import finding

from bulkhead.node.databases import activity
from bulkhead.status.facts import parse_node
from bulkhead.status.host_facts import Blocker, PendingCleanup
from bulkhead.status.report import DEGRADED, HEALTHY
from tests import loopback
from tests.scenario import wait_until
from tests.unit.status.test_status import changed, see, shown

RECORD = "CREATE TABLE bulkhead_pending (id serial, description text, migration text, created timestamptz);"
ROW = """INSERT INTO bulkhead_pending (description, migration, created)
         VALUES (E'column "a,b"\\né', 'shop.0002', '2027-01-05 21:30+00'), ('', 'shop.0002', now());"""
ITEM = PendingCleanup('column "a,b"\né', "shop.0002", "2027-01-05 21:30:00+00")
BLOCKER = Blocker(4711, "shop", "psql", "idle in transaction", "UPDATE", 75, 12, ["orders"])
TRIPWIRE = """CREATE FUNCTION tripwire() RETURNS text IMMUTABLE LANGUAGE plpgsql AS
              $$ BEGIN IF session_user <> 'shop' THEN RAISE 'ran as %', session_user; END IF; RETURN 'ran';
              END $$;"""


class Database:
    """The database `shop`, with sessions of its owner."""

    def __init__(self, options, stack):
        self._options, self._stack = options, stack

    def sql(self, script, user="shop", database="shop"):
        psql = ("psql", "-qtA", "--set=ON_ERROR_STOP=1", "-U", user, database)
        return loopback.run(*psql, input=script, **self._options).strip()

    def session(self, script, state):
        """Returns its process ID once it is in this state."""
        query = f"SELECT pid FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND {state}"
        before = set(self.sql(query).split())
        command = ["psql", "-qtA", "user=shop dbname=shop application_name=report"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL}
        process = self._stack.enter_context(subprocess.Popen(command, text=True, **pipes, **self._options))
        self._stack.callback(process.kill)
        print(script, file=process.stdin, flush=True)
        wait_until(lambda: set(self.sql(query).split()) - before, 60, state)
        return int((set(self.sql(query).split()) - before).pop())

    def holder(self, script):
        return self.session(f"{script} SELECT 'secret';", "query LIKE '%secret%' AND state LIKE 'idle%'")

    def waiter(self, script):
        return self.session(script, "wait_event_type = 'Lock'")

    def read(self):
        environment = self._options["env"] | {"PGDATABASE": "shop"}
        return activity.read(shutil.which("psql", path=environment["PATH"]), environment, None)

    def parsed(self):
        return parse_node("db1", {"parts": {"activity": self.read()}, "errors": {}}).activity


@pytest.fixture(scope="module")
def server():
    with loopback.postgres() as (_, options):
        loopback.run("psql", "-c", "CREATE USER shop", **options)
        yield options


@pytest.fixture
def database(server, monkeypatch):
    monkeypatch.setattr(activity.LIMIT, "seconds", 60)
    monkeypatch.setattr(activity, "BLOCKING_SECONDS", 0)
    with ExitStack() as stack:
        shop = Database(server, stack)
        create = "CREATE DATABASE shop OWNER shop ENCODING UTF8 TEMPLATE template0"
        shop.sql(f"DROP DATABASE IF EXISTS shop (FORCE); {create}", "postgres", "postgres")
        shop.sql("CREATE TABLE orders AS SELECT 1 AS id")
        yield shop


def test_only_the_head_of_a_queue_is_named(database, monkeypatch):
    assert database.read() == {"blockers": [], "pending": []}
    head = database.holder("BEGIN; SELECT FROM orders;")
    database.waiter("ALTER TABLE orders ADD note text;")
    database.waiter("SELECT FROM orders;")
    (blocker,) = database.parsed().blockers
    assert replace(blocker, seconds=0) == Blocker(
        head, "shop", "report", "idle in transaction", "SELECT", 0, 2, ["orders"]
    )
    assert "secret" not in json.dumps(database.read())
    monkeypatch.setattr(activity, "BLOCKING_SECONDS", 3600)
    assert database.parsed().blockers == ()


def test_hint_cancels_the_holder_of_a_row(database):
    database.holder("BEGIN; UPDATE orders SET id = 2;")
    database.waiter("UPDATE orders SET id = 3;")
    hint = finding(see(changed("db1", activity=database.parsed())), "database_session_blocking", "db1").hint
    database.sql(shlex.split(shlex.split(hint)[-1])[-1], "postgres")
    wait_until(lambda: database.sql("SELECT id FROM orders") == "3", 60, "the waiting update has run")


def test_blocker_of_a_migration_is_named_between_its_attempts(database):
    head = database.holder("BEGIN; SELECT FROM orders;")
    database.session(f"SET application_name = 'migration waits for {head}';", "application_name ~ 'waits'")
    assert [(blocker.pid, blocker.blocked) for blocker in database.parsed().blockers] == [(head, 1)]


def test_elected_leader_is_no_blocker(database):
    database.holder("SELECT pg_advisory_lock(1);")
    database.waiter("SELECT pg_advisory_lock(1);")
    assert database.parsed().blockers == ()


def test_locked_record_hides_no_blocker(database):
    database.sql(RECORD + ROW)
    head = database.holder("BEGIN; LOCK orders, bulkhead_pending;")
    database.waiter("SELECT FROM orders;")
    assert [blocker.pid for blocker in database.parsed().blockers] == [head]


def test_record_is_read_without_the_owners_code_or_settings(database):
    database.sql(f"""{RECORD} {ROW} {TRIPWIRE}
        CREATE INDEX ON bulkhead_pending ((tripwire() || description));
        CREATE FUNCTION format(text, regclass) RETURNS text RETURN tripwire();
        ALTER DATABASE shop SET search_path = public, pg_catalog;
        ALTER DATABASE shop SET timezone = 'Asia/Tokyo';""")
    assert database.parsed().pending == (ITEM,)


def test_view_is_not_read(database):
    columns = "'a' AS description, 'b' AS migration, now() AS created"
    database.sql(f"CREATE VIEW bulkhead_pending AS SELECT {columns}")
    assert database.parsed().pending == ()


def report_of(blockers=(), pending=()):
    raw = {"blockers": [*map(asdict, blockers)], "pending": [*map(asdict, pending)]}
    node = parse_node("db1", {"parts": {"activity": raw}, "errors": {}})
    return see(facts(db1=replace(facts().nodes["db1"], activity=node.activity)))


def test_blocker_is_a_problem():
    report = report_of(blockers=[BLOCKER])
    finding(report, "database_session_blocking", "db1", "4711", "12", "orders", "75")
    assert (report.exit_code, report.data()["blockers"]) == (DEGRADED, (asdict(BLOCKER),))


def test_pending_cleanup_is_a_notice():
    report = report_of(pending=[replace(ITEM, description="orders.note\x1b[2J")])
    assert [(notice.code, notice.hint) for notice in report.notices] == [
        ("database_cleanup_pending", "bulkhead db.cleanup")
    ]
    assert (report.exit_code, report.data()["pending_cleanup"][0]["migration"]) == (HEALTHY, "shop.0002")
    assert "orders.note" in shown(report)
    assert "\x1b[2J" not in shown(report)


def test_only_database_hosts_are_asked():
    assert ["activity" in parts_of(inventory(), inventory().host(name))[0] for name in ("db1", "app1")] == [
        True,
        False,
    ]
