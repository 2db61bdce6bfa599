"""The two databases of an import: the source, which Bulkhead did not build, and the cluster's on this host.

Operations send this module to the cluster's primary, which has psycopg2. One database is active, and the
other follows it by logical replication. A lane is one direction of replication. Its publication, subscription
and replication slot have its name.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg2
from psycopg2 import errors
from psycopg2.extensions import quote_ident

from bulkhead.node.database_import.objects import (
    MARKS,
    READ_ONLY,
    SCHEMA,
    closing_statements,
    reopening_statements,
)
from bulkhead.node.waiting import poll_until

CONNECT_SECONDS = 5
END_SECONDS = 5
# The longest time that one lock attempt blocks writers, if an earlier transaction stays open.
LOCK_SECONDS = 3.0
LOCK_TRIES = 5
POLL_SECONDS = 0.005
# The same text for the same value, whatever the settings of server, database and role. The databases are
# read-only by default while the other one is active.
SETTINGS = {
    "default_transaction_read_only": "off",
    "statement_timeout": "0",
    "lock_timeout": "0",
    "idle_in_transaction_session_timeout": "0",
    "extra_float_digits": "3",
    "TimeZone": "UTC",
    "DateStyle": "ISO",
    "IntervalStyle": "postgres",
    "bytea_output": "hex",
    "search_path": "",
    # So that a source notices within seconds that this host died, and unblocks its writers.
    "tcp_keepalives_idle": "5",
    "tcp_keepalives_interval": "2",
    "tcp_keepalives_count": "3",
}
# For statements with a password.
UNLOGGED = {
    "log_statement": "none",
    "log_min_duration_statement": "-1",
    "log_min_error_statement": "panic",
    "pg_stat_statements.track": "none",
}

# Tables whose rows move: ordinary ones, and each partition separately.
TABLES = f"""
    SELECT format('%I.%I', n.nspname, c.relname), greatest(c.reltuples, 0)::bigint, pg_table_size(c.oid),
           c.oid::bigint
    FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE c.relkind = 'r' AND c.relpersistence = 'p' AND n.nspname !~ '^pg_'
      AND n.nspname NOT IN ('information_schema', '{SCHEMA}')
      AND NOT EXISTS (SELECT FROM pg_depend AS d
                      WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e')
    ORDER BY 1"""

# Tables without a replica identity: their updates and deletes fail once they are published. A deferrable
# primary key does not count, and the index of REPLICA IDENTITY USING INDEX may have been dropped.
UNIDENTIFIED = f"""
    SELECT name FROM ({TABLES}) AS t (name, rows, size, oid) JOIN pg_class AS c ON c.oid = t.oid
    WHERE c.relreplident <> 'f' AND NOT EXISTS (
        SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indimmediate
          AND (c.relreplident = 'd' AND indisprimary OR c.relreplident = 'i' AND indisreplident))
    ORDER BY 1"""


@dataclass(frozen=True)
class Table:
    name: str  # quoted, with its schema
    rows: int  # as of the last ANALYZE
    size_bytes: int
    oid: int


class Side:
    """One of the two databases."""

    def __init__(self, parameters: Mapping[str, Any], *, cluster: bool, owner: str = "") -> None:
        self.parameters = {"connect_timeout": CONNECT_SECONDS, "application_name": "bulkhead", **parameters}
        self.cluster = cluster
        self.owner = owner  # the application's role in the cluster
        self._connection = self.connect()
        self.version = int(self.value("SHOW server_version_num"))
        self.database = str(self.value("SELECT current_database()"))

    def connect(self) -> Any:
        options = " ".join(f"-c {name}={value}" for name, value in SETTINGS.items())
        connection = psycopg2.connect(**self.parameters, options=options)
        connection.autocommit = True
        return connection

    def rows(self, statement: str, *values: Any) -> list[tuple[Any, ...]]:
        with self._connection.cursor() as cursor:
            cursor.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else []

    def value(self, statement: str, *values: Any) -> Any:
        rows = self.rows(statement, *values)
        return rows[0][0] if rows else None

    def run(self, statement: str, *values: Any) -> None:
        self.rows(statement, *values)

    def quoted(self, name: str) -> str:
        return str(quote_ident(name, self._connection))

    def tables(self) -> list[Table]:
        return [Table(*row) for row in self.rows(TABLES)]

    def columns(self) -> list[str]:
        """Every column of these tables, with its type."""
        return [
            str(name)
            for (name,) in self.rows(
                "SELECT format('%s.%I %s', t.name, a.attname, format_type(a.atttypid, a.atttypmod))"
                f" FROM ({TABLES}) AS t (name, rows, size, oid) JOIN pg_attribute AS a ON a.attrelid = t.oid"
                " WHERE a.attnum > 0 AND NOT a.attisdropped"
            )
        ]

    def keep_out_of_logs(self) -> None:
        """Turns off the logging of this session's statements."""
        for name, value in UNLOGGED.items():
            prefer(self._connection, name, value)

    # --- who may write --------------------------------------------------------------------------------------

    def close(self) -> None:
        """Makes new sessions read-only. See close_sessions() for open ones."""
        if self.cluster:
            self.run("; ".join(closing_statements(self.database)))
        else:
            self.run(f"ALTER DATABASE {self.quoted(self.database)} SET {READ_ONLY} = on")

    def open(self) -> None:
        if self.cluster:
            self.run("; ".join(reopening_statements(self.database, self.owner)))
        else:
            self.run(f"ALTER DATABASE {self.quoted(self.database)} RESET {READ_ONLY}")

    @property
    def closed(self) -> bool:
        # In a restored backup, it may be a setting of the owner.
        return bool(
            self.rows(
                "SELECT 1 FROM pg_db_role_setting AS s JOIN pg_database AS d ON d.oid = s.setdatabase"
                f" WHERE d.datname = current_database() AND '{READ_ONLY}=on' = ANY (s.setconfig)"
                " AND (s.setrole = 0 OR s.setrole = (SELECT oid FROM pg_roles WHERE rolname = %s))",
                self.owner,
            )
        )

    def close_sessions(self) -> None:
        """Terminates client sessions, so that new ones get the current settings."""
        # Closing does not affect the cluster's superuser. At the source, the application may use our login.
        ours = "usename = session_user" + ("" if self.cluster else " AND application_name = 'bulkhead'")
        clients = (
            "FROM pg_stat_activity WHERE datname = current_database() AND backend_type = 'client backend'"
            f" AND NOT ({ours})"
        )

        def are_closed() -> bool:
            self.run(f"SELECT pg_terminate_backend(pid) {clients}")
            return not self.value(f"SELECT count(*) {clients}")

        until(are_closed, END_SECONDS, f"sessions of {self.database} did not close within {END_SECONDS} s")

    # --- replication ----------------------------------------------------------------------------------------

    def has_subscription(self, lane: str) -> bool:
        return bool(self.rows(f"{OURS} AND subname = %s", lane))

    def drop_subscription(self, lane: str) -> None:
        """Drops the subscription, but keeps its slot on the publisher."""
        if self.has_subscription(lane):
            self.run(f"ALTER SUBSCRIPTION {lane} DISABLE")
            self.run(f"ALTER SUBSCRIPTION {lane} SET (slot_name = NONE)")
            self.run(f"DROP SUBSCRIPTION {lane}")

    def slot(self, lane: str) -> tuple[bool, int, str] | None:
        """Whether the slot is in use, the WAL that it keeps, in bytes, and whether that is still there."""
        status = "wal_status" if self.version >= 130000 else "'reserved'"
        rows = self.rows(
            f"SELECT active, pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)::bigint, {status}"
            " FROM pg_replication_slots WHERE slot_name = %s",
            lane,
        )
        return (rows[0][0], int(rows[0][1] or 0), str(rows[0][2])) if rows else None

    def drop_slots(self, pattern: str, *, seconds: float = 15) -> None:
        """Drops the slots of this database that match, once nothing uses them."""
        statement = (
            "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
            " WHERE slot_name ~ %s AND database = current_database()"
        )
        until(lambda: not self._in_use(pattern), seconds)
        self.run(statement, pattern)

    def _in_use(self, pattern: str) -> bool:
        return bool(
            self.value("SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ %s AND active", pattern)
        )

    def advance(self, lane: str) -> None:
        """Advances the slot, so that its subscriber receives only later changes."""
        self.run("SELECT pg_replication_slot_advance(%s, pg_current_wal_flush_lsn())", lane)

    def publish(self, lane: str, tables: Sequence[str]) -> None:
        if unidentified := [name for (name,) in self.rows(UNIDENTIFIED) if name in tables]:
            raise Refused(
                f"replication would make updates of {', '.join(unidentified)} fail; on both sides, add a "
                "primary key that is not deferrable, or run ALTER TABLE ... REPLICA IDENTITY FULL"
            )
        names = ", ".join([MARKS, *tables])
        verb = "ALTER" if self.value("SELECT 1 FROM pg_publication WHERE pubname = %s", lane) else "CREATE"
        self.run(f"{verb} PUBLICATION {lane} {'SET' if verb == 'ALTER' else 'FOR'} TABLE {names}")

    def create_marks(self) -> None:
        self.run(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
        self.run(f"CREATE TABLE IF NOT EXISTS {MARKS} (id bigint PRIMARY KEY, at timestamptz DEFAULT now())")


# Subscriptions of the connected database; those of others are in the same catalog.
OURS = (
    "SELECT oid::bigint, subname, subenabled, subconninfo FROM pg_subscription"
    " WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
)


class Refused(Exception):
    """Nothing was changed, or it was undone."""


class Late(Refused):
    """A wait timed out."""


def prefer(connection: Any, name: str, value: str) -> None:
    """Sets a parameter if permitted: administrators of managed services cannot set all of them."""
    with contextlib.suppress(errors.InsufficientPrivilege), connection.cursor() as cursor:
        cursor.execute(f"SET {name} = %s", (value,))


def until(condition: Any, seconds: float, message: str = "") -> None:
    if not poll_until(condition, seconds=seconds, poll_seconds=POLL_SECONDS):
        raise Late(message)


def caught_up(out: Side, into: Side, seconds: float) -> float:
    """Waits until `into` has every change that `out` has committed by now. Returns how long it took."""
    started = time.monotonic()
    mark = out.value(
        f"INSERT INTO {MARKS} (id) VALUES ((extract(epoch FROM clock_timestamp()) * 1000000)::bigint)"
        " RETURNING id"
    )
    arrived = f"SELECT 1 FROM {MARKS} WHERE id = %s"
    until(lambda: into.value(arrived, mark), seconds, f"the last changes did not arrive within {seconds:g} s")
    return time.monotonic() - started


@contextmanager
def writers_held(side: Side, tables: Sequence[str], *, limit_seconds: float) -> Iterator[tuple[Any, float]]:
    """Blocks writers, but not readers. Yields the locking session's cursor and the time when locking started.
    If this program or its host dies, the session closes and the writers continue."""
    connection = side.connect()
    try:
        prefer(connection, "idle_in_transaction_session_timeout", f"{limit_seconds:g}s")
        prefer(connection, "lock_timeout", f"{LOCK_SECONDS:g}s")
        # After this time PostgreSQL cancels an autovacuum that is in the way, or finds a deadlock.
        prefer(connection, "deadlock_timeout", "50ms")
        connection.autocommit = False
        with connection.cursor() as cursor:
            yield cursor, _lock(connection, cursor, side, tables)
    finally:
        connection.close()


def _lock(connection: Any, cursor: Any, side: Side, tables: Sequence[str]) -> float:
    """Locks the tables and returns when the successful attempt started. Writers continue between attempts."""
    for _ in range(LOCK_TRIES):
        started = time.monotonic()
        try:
            if tables:
                cursor.execute(f"LOCK TABLE {', '.join(tables)} IN SHARE MODE")
        except (errors.LockNotAvailable, errors.DeadlockDetected):
            connection.rollback()
            time.sleep(LOCK_SECONDS)  # let the writers run for as long as they were blocked
        else:
            return started
    longest = side.rows(
        "SELECT usename, pid, extract(epoch FROM clock_timestamp() - xact_start)::int FROM pg_stat_activity"
        " WHERE datname = current_database() AND backend_xid IS NOT NULL ORDER BY xact_start LIMIT 1"
    )
    blocker = (
        "the transaction of {} (pid {}) has been open for {} s".format(*longest[0])
        if longest
        else "too many writers"
    )
    raise Refused(f"could not pause writes in {LOCK_TRIES} attempts of {LOCK_SECONDS:g} s: {blocker}")
