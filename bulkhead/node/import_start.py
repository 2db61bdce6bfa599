"""The first step of an import: the schema, and subscriptions in both directions. It can be repeated.

Indexes, foreign keys and triggers are created when the rows are there, which is much faster. Until then the
cluster keeps their commands.
"""

from __future__ import annotations

import os
import secrets
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from bulkhead.node.database_pair import BACK, FORWARD, LATER, ROLE, SCHEMA, Refused, Side, until

SCHEMA_SECONDS = 3600
INDEX_SECONDS = 6 * 3600
WORKER_SECONDS = 60
# Everything belongs to the application's role, and the extensions are there already.
DUMP = (
    "pg_dump --format=custom --encoding=UTF8 --schema-only --no-privileges --no-publications"
    f" --no-subscriptions --exclude-extension=* --exclude-schema={SCHEMA}"
)
SQL = "pg_restore --no-owner --no-tablespaces --file=-"
RESTORE = "psql --no-psqlrc --quiet --single-transaction --set=ON_ERROR_STOP=1 --output=/dev/null"
WRITABLE = "-c default_transaction_read_only=off"
# Catalog and oid of the indexes, and of their constraints, that replication uses to find changed rows.
IDENTIFYING = """
    WITH found AS (
        SELECT i.indexrelid FROM pg_index AS i JOIN pg_class AS c ON c.oid = i.indrelid
        WHERE i.indisprimary OR i.indisreplident OR c.relreplident = 'f')
    SELECT 'pg_class'::regclass::oid::bigint, indexrelid::bigint FROM found
    UNION ALL SELECT 'pg_constraint'::regclass::oid::bigint, o.oid::bigint
    FROM pg_constraint AS o JOIN found ON indexrelid = o.conindid WHERE o.contype IN ('p', 'u', 'x')"""
# libpq's variables, so that the password is on no command line.
VARIABLES = {
    "host": "PGHOST",
    "port": "PGPORT",
    "user": "PGUSER",
    "password": "PGPASSWORD",
    "dbname": "PGDATABASE",
    "sslmode": "PGSSLMODE",
    "sslrootcert": "PGSSLROOTCERT",
}


def start(source: Side, cluster: Side, settings: dict[str, Any]) -> None:
    """Copies the schema, and subscribes the cluster to the source's rows."""
    for side in (source, cluster):
        side.make_marks()
    if settings["way_back"]:
        lead_back(source, cluster, settings, tables=[])  # shows whether the source reaches the cluster
    cluster.close()
    cluster.end_sessions()
    tables = [table.name for table in source.tables()]
    if not cluster.tables():
        copy_schema(source, cluster)
    source.publish(FORWARD, tables)
    if cluster.has_subscription(FORWARD):
        cluster.run(f"ALTER SUBSCRIPTION {FORWARD} REFRESH PUBLICATION")  # tables that are new since
    else:
        source.drop_slots(f"^{FORWARD}$")  # of a start that was interrupted
        subscribe(
            cluster,
            FORWARD,
            settings["conninfo"],
            # Waiting for a standby would limit it to some hundred transactions per second. If the cluster's
            # leader dies, the last ones may be missing: the comparison before the switch finds that. The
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
        _as_owner(cluster, now, SCHEMA_SECONDS)
    except Refused as error:
        raise Refused(f"the cluster does not accept the source's schema: {error}") from None


def schema_of(source: Side) -> tuple[str, str]:
    """SQL of the source's schema: what the copy needs, and what can be created after it."""
    identifying = source.rows(IDENTIFYING)
    with tempfile.TemporaryDirectory() as room:
        archive, chosen = Path(room, "schema"), Path(room, "list")
        archive.write_bytes(_output(DUMP, _login(source, WRITABLE)))

        def entries(*options: str) -> list[str]:
            words = ["pg_restore", "--list", *options, str(archive)]
            return _output(" ".join(words), {}).decode().splitlines()

        later = [line for line in entries("--section=post-data") if _key(line) not in (None, *identifying)]
        parts = []
        for lines in ([line for line in entries() if line not in later], later):
            chosen.write_text("\n".join([*lines, ""]))
            parts.append(_output(f"{SQL} --use-list={chosen} {archive}", {}).decode())
    return parts[0], parts[1]


def _key(line: str) -> tuple[int, int] | None:
    """Catalog and oid of an entry in pg_restore's list: `215; 1259 16423 INDEX public orders_state shop`."""
    words = line.split(maxsplit=3)
    return None if line.startswith(";") or len(words) < 4 else (int(words[1]), int(words[2]))


def complete(cluster: Side) -> None:
    """Creates the postponed indexes, foreign keys and triggers. It can be repeated."""
    worker = "SELECT count(*) FROM pg_stat_subscription WHERE subname = %s AND pid IS NOT NULL"
    try:
        if cluster.value("SELECT to_regclass(%s) IS NOT NULL", LATER):
            # Changes would wait for the locks of new indexes, and the source would end the connection.
            cluster.run(f"ALTER SUBSCRIPTION {FORWARD} DISABLE")
            until(lambda: not cluster.value(worker, FORWARD), WORKER_SECONDS, "the copy does not pause")
            commands = cluster.value(f"SELECT commands FROM {LATER}")
            _as_owner(cluster, f"{commands}\nSET ROLE NONE;\nDROP TABLE {LATER};\n", INDEX_SECONDS)
    finally:
        cluster.run(f"ALTER SUBSCRIPTION {FORWARD} ENABLE")  # also after a try that died


def _as_owner(cluster: Side, commands: str, seconds: float) -> None:
    role = cluster.owner.replace("\\", "\\\\").replace(" ", "\\ ")
    _output(RESTORE, _login(cluster, f"{WRITABLE} -c role={role}"), commands, seconds)


def _login(side: Side, options: str) -> dict[str, str]:
    login = {VARIABLES[name]: str(value) for name, value in side.parameters.items() if name in VARIABLES}
    return {"PGOPTIONS": options, **login}


def _output(command: str, login: Mapping[str, str], text: str = "", seconds: float = SCHEMA_SECONDS) -> bytes:
    done = subprocess.run(
        command.split(),
        env={**os.environ, "LC_ALL": "C.UTF-8", **login},
        input=text.encode(),
        capture_output=True,
        timeout=seconds,
        check=False,
    )
    if done.returncode:
        raise Refused(" ".join(done.stderr.decode(errors="replace").strip().splitlines()[-3:]))
    return done.stdout


def lead_back(source: Side, cluster: Side, settings: dict[str, Any], tables: Sequence[str]) -> None:
    """Prepares the source to follow the cluster: its subscription is there, and disabled. It is recreated
    each time, because a disabled one cannot learn of further tables."""
    password = secrets.token_urlsafe(32)
    cluster.publish(BACK, tables)
    cluster.keep_out_of_logs()
    verb = "ALTER" if cluster.value("SELECT 1 FROM pg_roles WHERE rolname = %s", ROLE) else "CREATE"
    cluster.run(f"{verb} ROLE {ROLE} LOGIN REPLICATION PASSWORD %s", password)
    # PostgreSQL's default. The cluster's own is for standbys, which answer at once.
    cluster.run(f"ALTER ROLE {ROLE} SET wal_sender_timeout = '60s'")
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
