"""`bulkhead db.copy` fills staging from production's backups."""

import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest
from environments import COMMAND_SECONDS, COPY, RELEASE_PROGRAM, Environment

from tests.scenario import stays, wait_until

REAL, TESTER = "alice@customer.example", "tester@staging.example"
EMAILS = "SELECT string_agg(email, ' ' ORDER BY id) FROM customers"
# A check constraint runs its function for each row that is loaded.
CHECKED = """
    SET ROLE shop;
    CREATE FUNCTION checked() RETURNS boolean LANGUAGE plpgsql AS $$
    BEGIN
        IF current_database() <> 'shop' THEN {statement}; END IF;
        RETURN true;
    END $$;
    CREATE TABLE orders (id int CHECK (checked()));
    INSERT INTO orders VALUES (1);
"""


@contextmanager
def web_server(staging: Environment) -> Iterator[None]:
    """A client with the application's settings that no drain stops."""
    staging.shell(f"systemd-run --quiet --collect --unit=web {RELEASE_PROGRAM} run python mailer.py")
    try:
        yield
    finally:
        staging.shell("systemctl stop web")


def assert_unchanged(production: Environment, staging: Environment) -> None:
    assert staging.sql(EMAILS) == TESTER
    assert staging.mailer_runs()
    assert staging.leftovers() == ""
    assert not production.has_copy()


def test_staging_gets_the_data_and_its_workers_stay_stopped(
    production: Environment, staging: Environment
) -> None:
    started = time.time()
    with web_server(staging):
        wait_until(
            lambda: staging.mails("web", started) == {TESTER}, 60, "the application reads the old data"
        )
        output = staging.bulkhead(*COPY, "--yes")
        wait_until(lambda: REAL in staging.mails("web", started), 60, "the application reads the new data")
    swedish = "SELECT 'adam' < 'Zoe' AND 'Zoe' < 'Åsa'"
    assert staging.sql(swedish) == "t"
    assert "shop.0002_hotfix" in output
    assert "shop.0002_feature" in output
    assert "bulkhead --environment staging undrain db1" in output
    assert staging.leftovers() == ""
    assert not production.has_copy()
    command = "db.copy --from production"
    assert [staging.ledger()[-1][key] for key in ("name", "result")] == [command, "done"]
    recorded = production.ledger()[-1]
    assert (recorded["name"], recorded["result"]) == (f"--environment staging {command}", "done")

    scenario = Path(__file__).parents[1]
    play = [scenario / "in-environment", "staging", "ansible-playbook", scenario / "environment.yml"]
    converged = subprocess.run(play, capture_output=True, text=True, timeout=COMMAND_SECONDS, check=True)
    assert "changed=0" in converged.stdout, converged.stdout
    staging.install_release()  # the host's part of a deploy
    stays(lambda: not staging.mailer_runs(), 6, "the process is stopped for longer than the timer's period")
    assert staging.mails("shop-*", started) == {TESTER}

    staging.bulkhead("undrain", "db1", "--yes")
    for units in ("shop-process-*", "shop-timer-*"):
        wait_until(lambda units=units: REAL in staging.mails(units, started), 60, f"{units} run")


def test_objects_belong_to_staging_and_credentials_stay_in_production(
    production: Environment, staging: Environment
) -> None:
    for environment in (production, staging):
        environment.sql("CREATE SCHEMA tools; CREATE EXTENSION pg_buffercache SCHEMA tools")
    production.sql("""
        CREATE ROLE analyst LOGIN PASSWORD 'of-production';
        GRANT SELECT ON customers TO analyst;
        CREATE TABLE tools.reports AS SELECT 1 AS id;
        ALTER TABLE tools.reports OWNER TO analyst;
        CREATE PUBLICATION warehouse FOR TABLE customers;
        CREATE FOREIGN DATA WRAPPER billing;
        CREATE SERVER billing FOREIGN DATA WRAPPER billing;
        CREATE USER MAPPING FOR shop SERVER billing OPTIONS (password 'of-production');
        CREATE FOREIGN TABLE invoices (id int) SERVER billing;
        SET ROLE shop;
        CREATE EXTENSION pg_trgm;
        CREATE INDEX ON customers USING gin (email gin_trgm_ops);
        CREATE TABLE stores AS SELECT ll_to_earth(52, 13) AS place;
        CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM customers;
        SELECT lo_from_bytea(4711, 'logo');
    """)
    try:
        output = staging.bulkhead(*COPY, "--yes")
        assert production.sql("SELECT count(*) FROM pg_user_mapping") == "1"
        assert "left out: public.invoices" in output
        for catalog in ("pg_user_mapping", "pg_foreign_server", "pg_publication"):
            assert staging.sql(f"SELECT count(*) FROM {catalog}") == "0"
        assert staging.sql("SELECT rolname FROM pg_roles WHERE rolname IN ('analyst', 'shop_2')") == ""
        owners = """
            SELECT tableowner FROM pg_tables WHERE schemaname IN ('public', 'tools')
            UNION SELECT datdba::regrole::name FROM pg_database WHERE datname = 'shop'
            UNION SELECT extowner::regrole::name FROM pg_extension WHERE extname = 'pg_trgm'"""
        assert staging.sql(owners) == "shop"
        used = """
            SET ROLE shop;
            INSERT INTO customers (email) VALUES ('new') RETURNING id > 1;
            SELECT round(latitude(place)), similarity('a', 'a'), count, id, encode(lo_get(4711), 'escape')
            FROM stores, totals, tools.reports"""
        assert staging.sql(used).split() == ["t", "52|1|1|1|logo"]
    finally:
        production.sql(
            "DROP PUBLICATION warehouse; DROP FOREIGN DATA WRAPPER billing CASCADE;"
            " DROP OWNED BY analyst; DROP ROLE analyst"
        )
        for environment in (production, staging):
            environment.sql("DROP SCHEMA tools CASCADE")


def test_earlier_time_is_copied_and_workers_stay_stopped_after_a_reboot(
    production: Environment, staging: Environment
) -> None:
    before = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S.%f UTC")
    production.sql("INSERT INTO customers (email) VALUES ('later@customer.example')")
    staging.bulkhead(*COPY, "--to", before, "--yes")
    assert staging.sql(EMAILS) == REAL

    started = time.time()
    subprocess.run(["podman", "restart", "bulkhead-staging-staging-db"], check=True, capture_output=True)
    staging.wait_for_primary()
    stays(lambda: not staging.mailer_runs(), 6, "the process is stopped for longer than the timer's period")
    assert staging.mails("shop-*", started) == set()


def test_load_has_no_privileges_and_its_failure_changes_nothing(
    production: Environment, staging: Environment
) -> None:
    production.sql(CHECKED.format(statement="RESET ROLE; PERFORM count(*) FROM pg_authid"))
    output = staging.bulkhead(*COPY, "--yes", code=4)
    assert "permission denied for table pg_authid" in output
    assert_unchanged(production, staging)


def test_interrupted_load_changes_nothing(production: Environment, staging: Environment) -> None:
    production.sql(CHECKED.format(statement="PERFORM pg_sleep(600)"))
    process = staging.start(*COPY, "--yes")
    try:
        sleeping = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_until(lambda: staging.sql(sleeping), 300, "the load runs", poll_seconds=1)
        assert "holds the environment's lock" in staging.bulkhead("undrain", "db1", "--yes", code=3)
        production.bulkhead("db.backup", "--yes")  # its lock is free
    finally:
        process.send_signal(signal.SIGTERM)
        output, _ = process.communicate(timeout=COMMAND_SECONDS)
    assert process.returncode == 130, output
    assert_unchanged(production, staging)


def test_leftovers_of_a_killed_run_are_dropped(production: Environment, staging: Environment) -> None:
    staging.sql("""
        CREATE ROLE "bulkhead.copy";
        CREATE DATABASE "bulkhead.copy" OWNER "bulkhead.copy";
        CREATE DATABASE "bulkhead.replaced"
    """)
    staging.bulkhead(*COPY, "--yes")
    assert staging.sql(EMAILS) == REAL
    assert staging.leftovers() == ""


def test_operators_copy_is_kept(production: Environment, staging: Environment) -> None:
    now = datetime.now(UTC).strftime("%Y-%m-%d %H:%M:%S.%f UTC")
    production.bulkhead("db.restore", "--to", now, "--into", "db1", "--yes")
    try:
        output = staging.bulkhead(*COPY, "--yes", code=3)
        assert "bulkhead --environment production db.restore --into db1 --remove" in output
        assert production.has_copy()
    finally:
        production.bulkhead("db.restore", "--into", "db1", "--remove", "--yes")


def test_undeclared_privileged_extension_is_refused(production: Environment, staging: Environment) -> None:
    production.sql("CREATE EXTENSION dblink")
    try:
        assert "dblink" in staging.bulkhead(*COPY, "--yes", code=3)
    finally:
        production.sql("DROP EXTENSION dblink")
    assert_unchanged(production, staging)


@pytest.mark.parametrize(
    ("options", "code"), [(["--dry-run"], 0), ([], 3), (["--to", "2020-01-01 10:00"], 3)]
)
def test_unconfirmed_run_changes_nothing(
    production: Environment, staging: Environment, options: list[str], code: int
) -> None:
    ledgers = production.ledger(), staging.ledger()
    staging.bulkhead(*COPY, *options, code=code)
    assert (production.ledger(), staging.ledger()) == ledgers
    assert_unchanged(production, staging)


def test_wrong_direction_is_refused(production: Environment, staging: Environment) -> None:
    assert "database_copy_from" in production.bulkhead("db.copy", "--from", "staging", "--yes", code=2)
    assert production.sql(EMAILS) == REAL
