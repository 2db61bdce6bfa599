"""An upgrade of ICU may change the order of text."""

from cluster import APPLICATION, found, leader, superuser, wait_until_healthy

from tests.scenario import wait_until


def test_status_reports_a_changed_collation_version() -> None:
    wait_until_healthy()
    superuser(leader(), f"UPDATE pg_database SET datcollversion = '1' WHERE datname = '{APPLICATION}'")
    try:
        wait_until(lambda: found("postgres_collation_outdated"), 60, "status reports it")
        superuser(leader(), "REINDEX DATABASE CONCURRENTLY", APPLICATION)
    finally:
        superuser(leader(), f"ALTER DATABASE {APPLICATION} REFRESH COLLATION VERSION")
    wait_until(lambda: not found("postgres_collation_outdated"), 60, "the finding is gone")
