"""Runs on a database host, as the user postgres: one step of `bulkhead db.restore --table`."""

from collections.abc import Mapping
from typing import Any

import psycopg2

from bulkhead.node.probes.database_copy import (
    INCOMING,
    POLL_SECONDS,
    require_copy,
    run_step,
    search_path,
    session,
    set_login_rules,
)
from bulkhead.node.waiting import retry

LOGIN_SECONDS = 30
_RELATIONS = """
    SELECT nspname, relname, relkind IN ('r', 'p')
    FROM pg_class JOIN pg_namespace AS n ON n.oid = relnamespace
    WHERE nspname !~ '^(pg_|information_schema$)' ORDER BY 1, 2"""
_PUBLICATIONS = """
    SELECT pubname FROM pg_publication
    WHERE puballtables OR oid IN (SELECT pnpubid FROM pg_publication_namespace)"""
_COLUMNS = """
    SELECT attname, format_type(atttypid, atttypmod), format_type(atttypid, NULL) FROM pg_attribute
    WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""
# With partitions and inheriting tables.
_BYTES = """
    WITH RECURSIVE tree (oid) AS (
        SELECT %s::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = oid)
    SELECT sum(pg_table_size(oid))::bigint FROM tree"""
_TYPES = """
    SELECT format_type(t.oid, NULL) FROM pg_type AS t LEFT JOIN pg_class AS c ON c.oid = typrelid
    WHERE coalesce(relkind, 'c') = 'c'"""


def catalog(database: str, socket: str = "") -> dict[str, Any]:
    with session(database, socket) as server:
        return {
            "relations": server.query(_RELATIONS),
            "schemas": server.column("SELECT nspname FROM pg_namespace"),
            "search_path": search_path(server),
            "types": server.column(_TYPES),
            "publications": server.column(_PUBLICATIONS),
        }


def export(database: str, socket: str, table: str) -> dict[str, Any]:
    """Describes a table of the temporary copy, and creates a login that can read it.

    Not the superuser: planning a query can run the application's functions, such as those of an index.
    """
    with session(database, socket) as copy:
        require_copy(copy)
        if not copy.query("SELECT 1 FROM pg_roles WHERE rolname = %s", INCOMING):
            copy.run("CREATE ROLE {}", INCOMING)
        copy.run("ALTER ROLE {0} LOGIN BYPASSRLS; GRANT pg_read_all_data TO {0}", INCOMING)
        set_login_rules(copy, database, INCOMING)
        _wait_for_login(database, socket)
        return {"columns": copy.query(_COLUMNS, table), "bytes": copy.column(_BYTES, table)[0]}


def _wait_for_login(database: str, socket: str) -> None:
    """PostgreSQL does not report when it has reloaded its rules."""

    def log_in() -> None:
        with session(database, socket, INCOMING):
            pass

    retry(log_in, psycopg2.OperationalError, seconds=LOGIN_SECONDS, poll_seconds=POLL_SECONDS)


def main(request: Mapping[str, Any]) -> None:
    run_step(request, catalog, export)
