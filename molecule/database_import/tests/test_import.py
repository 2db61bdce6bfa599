"""Moves a PostgreSQL 15 that Bulkhead did not build into the cluster, back, and in again, while a client
writes numbered rows. The tests depend on each other and run in this order.
"""

from __future__ import annotations

import itertools
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import testinfra
import yaml

from bulkhead.config.places import project
from tests.numbered_rows import Rows, written
from tests.scenario import stays, wait_until

STATE = Path(os.environ["BULKHEAD_STATE"])
SECRETS = yaml.safe_load((STATE / "inventory/group_vars/all/secrets.yml").read_text())
OLD = "198.18.32.90"
MEMBERS = {"db1": "198.18.32.41", "db2": "198.18.32.42", "db3": "198.18.32.43"}
URL = f"postgresql://mover@{OLD}/shop?sslmode=require"
# The pause takes under a second, and so does the client's reconnect. These hosts share two cores.
LONGEST_GAP_SECONDS = 5
FAILOVER_SECONDS = 35
INDEXES = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname"
CONSTRAINTS = (
    "SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'public'::regnamespace"
    " ORDER BY conname"
)
TRIGGERS = "SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal ORDER BY tgname"


def bulkhead(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs `bulkhead` without a terminal, and prints what an operator would see."""
    with running(*arguments) as process:
        output, _ = process.communicate(timeout=600)
    print(f"$ bulkhead {shlex.join(arguments)}\n{output}")
    return subprocess.CompletedProcess(arguments, process.returncode, output)


@contextmanager
def running(*arguments: str) -> Iterator[subprocess.Popen[str]]:
    passfile = STATE / "pgpass"
    passfile.write_text(f"{OLD}:5432:shop:mover:{(STATE / 'old_password').read_text().strip()}\n")
    passfile.chmod(0o600)
    with subprocess.Popen(
        [Path(sys.executable).parent / "bulkhead", *arguments],
        cwd=project(),
        env={**os.environ, "PGPASSFILE": str(passfile)},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        yield process


def well(*arguments: str) -> str:
    result = bulkhead(*arguments)
    assert result.returncode == 0, result.stdout
    return result.stdout


def sql(host: str, statement: str, database: str = "") -> str:
    """Runs SQL as the superuser on the host itself."""
    database = database or ("shop" if host == "old1" else "forge")
    psql = f"cd / && sudo -u postgres psql --no-psqlrc -qtA -d {database} -c {shlex.quote(statement)}"
    return str(testinfra.get_host(f"ansible://{host}").check_output(psql)).strip()


def leads(name: str) -> bool:
    try:
        return sql(name, "SELECT pg_is_in_recovery()") == "f"
    except AssertionError:  # it restarts after a switchover
        return False


def leader() -> str:
    return next(filter(leads, MEMBERS), "")


class Numbers(Rows):
    @property
    def databases(self) -> list[int]:
        """The databases that the client wrote to, in order."""
        return [place for place, _ in itertools.groupby(self.places.values())]

    def missing(self, host: str) -> set[int]:
        return self.lacking(sql(host, f"SELECT number FROM numbers WHERE run = '{self.run}'"))


@contextmanager
def numbering(run: str) -> Iterator[Numbers]:
    """The application, on old1: it writes to the database that accepts it, the old one or the cluster's."""
    secure = {"sslmode": "require", "target_session_attrs": "read-write"}
    password = (STATE / "old_password").read_text().strip()
    databases = [
        {"host": OLD, "dbname": "shop", "user": "shop", "password": password, **secure},
        {
            "host": ",".join(MEMBERS.values()),
            "dbname": "forge",
            "user": "forge",
            "password": SECRETS["postgres_application_password"],
            **secure,
        },
    ]
    with written(Numbers(run), "old1", {"databases": databases}) as numbers:
        yield numbers
    print(f"{run}: {len(numbers.acknowledged)} rows, longest gap {numbers.longest_gap:.2f} s")


def test_unmet_requirements_are_listed_with_their_fixes() -> None:
    refused = bulkhead("db.import", URL)
    assert refused.returncode == 3
    assert "Run ALTER SYSTEM SET wal_level = logical on the source, and restart it." in refused.stdout
    assert "ALTER TABLE public.remarks REPLICA IDENTITY FULL;" in refused.stdout
    assert sql("old1", "SELECT count(*) FROM pg_namespace WHERE nspname ~ 'bulkhead'") == "0"

    sql("old1", "ALTER TABLE public.remarks REPLICA IDENTITY FULL")
    sql("old1", "ALTER SYSTEM SET wal_level = logical")
    testinfra.get_host("ansible://old1").check_output("systemctl restart postgresql@15-main")
    assert "Dry run: nothing was changed." in well("db.import", URL, "--dry-run")


def test_cancelled_import_can_start_again() -> None:
    well("db.import", URL, "--yes")
    well("db.import", "--finish", "--yes")
    refused = bulkhead("db.import", URL, "--yes").stdout
    assert "The cluster's database forge is not empty" in refused
    command = refused.partition("delete it: ")[2].splitlines()[0]
    subprocess.run(["sh", "-c", command], check=True, cwd=project())


def test_copy_replicates_and_a_rehearsal_does_not_cut_over() -> None:
    with numbering("copy") as numbers:
        assert "The cluster has every row of shop" in well("db.import", URL, "--yes")
        assert "no row differs" in well("db.import", "--rehearse")
    assert numbers.databases == [0]
    wait_until(lambda: not numbers.missing(leader()), 30, "every row is in the cluster")
    # Most indexes, foreign keys and triggers were created after the rows.
    for catalog_query in (INDEXES, CONSTRAINTS, TRIGGERS):
        assert sql(leader(), catalog_query) == sql("old1", catalog_query)
    unfinished = "postgres_import_unfinished"
    wait_until(lambda: unfinished in bulkhead("status", "--json").stdout, 60, "status names the import")
    # Nobody may write there yet, not even the application's own role.
    assert "default_transaction_read_only=on" in sql(leader(), "SELECT setconfig FROM pg_db_role_setting")


def switch_over() -> None:
    """Switches over once the standbys have synchronized the logical replication slots."""
    old = leader()
    slots = sql(old, "SELECT count(*) FROM pg_replication_slots WHERE failover")
    ready = "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary"
    for standby in set(MEMBERS) - {old}:
        wait_until(lambda at=standby: sql(at, ready) == slots, 90, f"{standby} has the slots")
    testinfra.get_host(f"ansible://{old}").check_output("patronictl switchover --force")
    wait_until(lambda: leader() not in (old, ""), 60, "another member is the primary")


def test_replication_continues_after_a_switchover() -> None:
    with numbering("failover") as numbers:
        switch_over()
    wait_until(lambda: not numbers.missing(leader()), 60, "every row is in the cluster")


def test_interrupted_cutover_leaves_the_source_live() -> None:
    """It dies while it waits for a transaction, with writers behind it."""
    with numbering("dies") as numbers:
        with subprocess.Popen(
            ["ssh", "-F", str(STATE / "ssh_config"), "old1", "sudo -u postgres psql -q shop"],
            stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
        ) as session, running("db.import", "--switch", "--yes") as switch:  # fmt: skip
            assert session.stdin
            session.stdin.write("BEGIN; UPDATE remarks SET remark = 'open' WHERE customer = 1;\n")
            session.stdin.flush()
            # Poll on the host itself: the switch waits for 3 s, and then lets the writers continue for 3 s.
            waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '^LOCK'"
            loop = f'until psql --no-psqlrc -qtA shop -c "{waiting}" | grep -q .; do sleep 0.1; done'
            primary = leader()
            testinfra.get_host("ansible://old1").check_output(
                f"cd / && sudo -u postgres timeout 120 sh -c {shlex.quote(loop)}"
            )
            testinfra.get_host(f"ansible://{primary}").check_output(
                "pkill -KILL -x -f '/usr/bin/python3 -I [^ ]+ database_import'"
            )
            output, _ = switch.communicate(timeout=60)
            session.stdin.close()  # its transaction is rolled back
        assert switch.returncode == 4, output
        shown = well("db.import")
        assert "shop on 198.18.32.90 is live, and the cluster replicates from it" in shown
    assert numbers.databases == [0]
    assert numbers.longest_gap < LONGEST_GAP_SECONDS
    wait_until(lambda: not numbers.missing(leader()), 60, "every row is in the cluster")


def test_cutover_interrupted_in_its_last_step_can_be_rolled_back() -> None:
    """Neither side accepts writes then. It takes milliseconds, so the test creates that state itself."""
    sql("old1", "ALTER DATABASE shop SET default_transaction_read_only = on")
    assert "Cut over to the cluster: bulkhead db.import --switch" in well("db.import")
    assert bulkhead("db.import", "--finish", "--yes").returncode == 3
    well("db.import", "--back", "--yes")
    with numbering("undone") as numbers:
        assert "shop on 198.18.32.90 is live" in well("db.import")
    assert numbers.databases == [0]


def test_switch_is_refused_after_a_migration_at_the_source() -> None:
    index = "CREATE UNIQUE INDEX customers_unique ON customers (id, name)"
    sql("old1", index)
    refused = bulkhead("db.import", "--switch", "--yes")
    assert refused.returncode == 3
    assert "index public.customers_unique is only at the source" in refused.stdout
    sql(leader(), f"SET ROLE forge; {index}")


def test_cutover_rollback_and_second_cutover_lose_no_row() -> None:
    order = "INSERT INTO orders (customer, price, pieces) VALUES (1, 2, 3)"
    with numbering("moves") as numbers:
        assert "Cutover complete." in well("db.import", "--switch", "--yes")
        assert "--back" in well("db.import")
        sequence = "SELECT last_value FROM orders_number_seq"
        assert sql(leader(), sequence) == sql("old1", sequence)
        sql(leader(), order)
        switch_over()
        assert "Rolled back to" in well("db.import", "--back", "--yes")
        sql("old1", f"SET default_transaction_read_only = off; {order}")
        assert "Cutover complete." in well("db.import", "--switch", "--yes")
    assert numbers.databases == [0, 1, 0, 1]
    assert numbers.longest_gap < FAILOVER_SECONDS
    assert numbers.missing(leader()) == set()
    wait_until(lambda: not numbers.missing("old1"), 30, "the old database has every row")
    # Triggers ran only once, on the side that the user wrote to.
    orders = "SELECT sum(total) FROM orders"
    assert sql(leader(), orders) == sql("old1", orders)


def test_finish_removes_all_replication_objects() -> None:
    assert "Import finished." in well("db.import", "--finish", "--yes")
    left = (
        "SELECT (SELECT count(*) FROM pg_subscription) + (SELECT count(*) FROM pg_publication)"
        " + (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical')"
        " + (SELECT count(*) FROM pg_namespace WHERE nspname ~ 'bulkhead')"
    )
    for host in ("old1", *MEMBERS):
        wait_until(lambda at=host: sql(at, left) == "0", 30, f"nothing is left on {host}")
    stays(lambda: sql(leader(), left) == "0", 8, "Patroni recreates no slot")
    assert "No import is running" in bulkhead("db.import").stdout
