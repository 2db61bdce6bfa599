"""The first step of an import: the schema, and subscriptions in both directions. It can be repeated.

Indexes, foreign keys and triggers are created after the rows are copied, which is much faster. Until then the
cluster stores their statements.
"""

from __future__ import annotations

import contextlib
import math
import secrets
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import psycopg2

from bulkhead.node.database_import.objects import BACK, FORWARD, LATER, READ_ONLY, ROLE
from bulkhead.node.database_import.pair import Refused, Side, until
from bulkhead.node.database_import.schema import PG_DUMP, RESTORE, run_client, split_dump

WORKER_SECONDS = 60
DUMP = f"{PG_DUMP} --format=custom"
SQL = "pg_restore --no-owner --no-tablespaces --file=-"
# Catalog and oid of the indexes, and of their constraints, that replication uses to find changed rows.
IDENTIFYING = """
    WITH found AS (
        SELECT i.indexrelid FROM pg_index AS i JOIN pg_class AS c ON c.oid = i.indrelid
        WHERE i.indisprimary OR i.indisreplident OR c.relreplident = 'f')
    SELECT 'pg_class'::regclass::oid::bigint, indexrelid::bigint FROM found
    UNION ALL SELECT 'pg_constraint'::regclass::oid::bigint, o.oid::bigint
    FROM pg_constraint AS o JOIN found ON indexrelid = o.conindid WHERE o.contype IN ('p', 'u', 'x')"""


def start(source: Side, cluster: Side, settings: dict[str, Any]) -> None:
    """Copies the schema, and subscribes the cluster to the source's rows."""
    for side in (source, cluster):
        side.create_marks()
    if settings["way_back"]:
        replicate_back(source, cluster, settings, tables=[])  # shows whether the source reaches the cluster
    cluster.close()
    cluster.close_sessions()
    tables = [table.name for table in source.tables()]
    if not cluster.tables():
        copy_schema(source, cluster)
    source.publish(FORWARD, tables)
    if cluster.has_subscription(FORWARD):
        cluster.run(f"ALTER SUBSCRIPTION {FORWARD} REFRESH PUBLICATION")  # adds new tables
    else:
        source.drop_slots(f"^{FORWARD}$")  # left by an interrupted start
        subscribe(
            cluster,
            FORWARD,
            settings["conninfo"],
            # Waiting for a standby would limit it to a few hundred transactions per second. If the cluster's
            # primary dies, the last ones may be missing: the comparison before the switch finds that. The
            # switch itself commits synchronously, and with it everything before.
            "synchronous_commit = off",
        )


def subscribe(side: Side, lane: str, conninfo: str, options: str) -> None:
    side.keep_out_of_logs()
    side.run(f"CREATE SUBSCRIPTION {lane} CONNECTION %s PUBLICATION {lane} WITH ({options})", conninfo)


def copy_schema(source: Side, cluster: Side) -> None:
    """Creates the source's schema in the cluster, in one transaction."""
    now, later = schema_of(source)
    cluster.run(f"DROP TABLE IF EXISTS {LATER}")
    cluster.run(f"CREATE TABLE {LATER} AS SELECT %s::text AS commands", later)
    try:
        run_client(RESTORE, cluster.parameters, text=now, role=cluster.owner)
    except Refused as error:
        raise Refused(f"the cluster does not accept the source's schema: {error}") from None


def schema_of(source: Side) -> tuple[str, str]:
    """SQL of the source's schema: what the copy needs, and what can be created after it."""
    identifying = source.rows(IDENTIFYING)
    with tempfile.TemporaryDirectory() as scratch:
        archive, restore_list = Path(scratch, "schema"), Path(scratch, "list")
        archive.write_bytes(run_client(DUMP, source.parameters))

        def entries(*options: str) -> list[str]:
            command = ["pg_restore", "--list", *options, str(archive)]
            return run_client(" ".join(command), {}).decode().splitlines()

        later = [line for line in entries("--section=post-data") if _key(line) not in (None, *identifying)]
        parts = []
        for lines in ([line for line in entries() if line not in later], later):
            restore_list.write_text("\n".join([*lines, ""]))
            parts.append(run_client(f"{SQL} --use-list={restore_list} {archive}", {}).decode())
    return parts[0], parts[1]


def _key(line: str) -> tuple[int, int] | None:
    """Catalog and oid of an entry in pg_restore's list: `215; 1259 16423 INDEX public orders_state shop`."""
    fields = line.split(maxsplit=3)
    return None if line.startswith(";") or len(fields) < 4 else (int(fields[1]), int(fields[2]))


def complete(cluster: Side, seconds: float = math.inf) -> int:
    """Creates postponed indexes, foreign keys and triggers, and returns how many remain. It creates at least
    one, and starts no other after `seconds`. It can be repeated."""
    worker = "SELECT count(*) FROM pg_stat_subscription WHERE subname = %s AND pid IS NOT NULL"
    with contextlib.closing(cluster.connect()) as connection, connection.cursor() as cursor:
        # The program of an interrupted command may still be building an index.
        cursor.execute("SELECT pg_advisory_lock(hashtext(%s))", (LATER,))
        try:
            if not cluster.value("SELECT to_regclass(%s) IS NOT NULL", LATER):
                return 0
            # Changes would wait for the locks of new indexes, and the source would close the connection.
            cluster.run(f"ALTER SUBSCRIPTION {FORWARD} DISABLE")
            until(lambda: not cluster.value(worker, FORWARD), WORKER_SECONDS, "the copy did not pause")
            return _create_postponed(cluster, cursor, time.monotonic() + seconds)
        finally:
            cluster.run(f"ALTER SUBSCRIPTION {FORWARD} ENABLE")  # also after a killed attempt


def _create_postponed(cluster: Side, cursor: Any, deadline: float) -> int:
    """Commits each object together with the count of finished ones, and returns how many remain."""
    cluster.run(f"ALTER TABLE {LATER} ADD COLUMN IF NOT EXISTS created int NOT NULL DEFAULT 0")
    commands, created = cluster.rows(f"SELECT commands, created FROM {LATER}")[0]
    preamble, objects = split_dump(commands)
    cursor.execute(preamble)
    for number, (name, statements) in enumerate(objects[created:], created + 1):
        try:
            cursor.execute(
                f"BEGIN; SET LOCAL ROLE {cluster.quoted(cluster.owner)};\n{statements}\n"
                f"SET LOCAL ROLE NONE; UPDATE {LATER} SET created = {number}; COMMIT"
            )
        except psycopg2.Error as error:
            reason = error.diag.message_primary or " ".join(str(error).split())  # the detail has row values
            raise Refused(f"cannot create {name}: {reason}; a repeated command continues with it") from None
        if number < len(objects) and time.monotonic() >= deadline:
            return len(objects) - number
    cluster.run(f"DROP TABLE {LATER}")
    return 0


def replicate_back(source: Side, cluster: Side, settings: dict[str, Any], tables: Sequence[str]) -> None:
    """Sets up reverse replication: creates the source's subscription, disabled. It is recreated each time,
    because a disabled subscription cannot be refreshed with new tables."""
    password = secrets.token_urlsafe(32)
    cluster.publish(BACK, tables)
    cluster.keep_out_of_logs()
    verb = "ALTER" if cluster.value("SELECT 1 FROM pg_roles WHERE rolname = %s", ROLE) else "CREATE"
    cluster.run(f"{verb} ROLE {ROLE} LOGIN REPLICATION PASSWORD %s", password)
    # PostgreSQL's default. The cluster's own is for standbys, which respond immediately.
    cluster.run(f"ALTER ROLE {ROLE} SET wal_sender_timeout = '60s'")
    # The source finds the primary by target_session_attrs, even while the database is read-only.
    cluster.run(f"ALTER ROLE {ROLE} SET {READ_ONLY} = off")
    source.drop_subscription(BACK)
    conninfo = (
        f"host={','.join(settings['members'])} port=5432 dbname={quoted_value(cluster.database)} user={ROLE}"
        f" password={password} sslmode=require target_session_attrs=read-write connect_timeout=5"
    )
    if source.version >= 130000:  # proves that the other end knows the password, and so is the cluster
        conninfo += " channel_binding=require"
    subscribe(source, BACK, conninfo, "enabled = false, create_slot = false, copy_data = false")


def quoted_value(value: str) -> str:
    """A value of a connection string."""
    return "'" + value.replace("\\", "\\\\").replace("'", "\\'") + "'"
