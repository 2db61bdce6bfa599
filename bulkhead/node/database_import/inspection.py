"""Reads the prerequisites and the progress of an import from both databases. Changes nothing."""

from __future__ import annotations

from typing import Any

import psycopg2

from bulkhead.node.database_import.objects import BACK, FORWARD, LATER, MARKS, READ_ONLY, SCHEMA
from bulkhead.node.database_import.pair import OURS, UNIDENTIFIED, Side

# Administrators of managed services, which have no superuser.
ADMINISTRATORS = ("rds_superuser", "cloudsqlsuperuser", "azure_pg_admin")

MATERIALIZED = """
    SELECT format('%I.%I', schemaname, matviewname) FROM pg_matviews WHERE ispopulated
    ORDER BY format('%I.%I', schemaname, matviewname)::regclass::oid"""

# Relations that already exist in the cluster's database, except those of extensions.
CONTENT = f"""
    SELECT format('%I.%I', n.nspname, c.relname)
    FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'p', 'v', 'm', 'S', 'f') AND n.nspname !~ '^pg_'
      AND n.nspname NOT IN ('information_schema', '{SCHEMA}')
      AND NOT EXISTS (SELECT FROM pg_depend AS d
                      WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype IN ('e', 'i'))
    ORDER BY 1"""

# From ALTER DATABASE and ALTER ROLE, which a schema dump leaves out. Role 0 stands for all roles.
SETTINGS = """
    SELECT coalesce(quote_ident(r.rolname), ''), s.setdatabase <> 0, unnest(s.setconfig)
    FROM pg_db_role_setting AS s LEFT JOIN pg_roles AS r ON r.oid = s.setrole
    WHERE s.setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
      AND (s.setrole = 0 OR r.rolcanlogin)
    ORDER BY 1, 3"""

# Tables in which extensions keep their users' data, each with the WHERE clause that selects it.
CONFIGURATION_TABLES = """
    SELECT c.oid::regclass::text, t.condition
    FROM pg_extension AS e, unnest(e.extconfig, e.extcondition) AS t (oid, condition)
      JOIN pg_class AS c ON c.oid = t.oid
    WHERE c.relkind <> 'S' ORDER BY 1"""

SLOT_LIMITS = 130000  # the version that introduced max_slot_wal_keep_size
WAL_STATISTICS = 140000
# Over at least a day, so that a bulk load just after a reset of the statistics does not dominate.
WRITTEN_PER_SECOND = (
    "SELECT wal_bytes / greatest(extract(epoch FROM now() - stats_reset), 86400) FROM pg_stat_wal"
)
# Each forced switch uses a whole segment, however little it holds.
SWITCHED_PER_SECOND = """
    SELECT pg_size_bytes(current_setting('wal_segment_size')) / nullif(setting::numeric, 0) FROM pg_settings
    WHERE name = 'archive_timeout' AND current_setting('archive_mode') <> 'off'"""

# The columns differ between PostgreSQL's versions.
_DEFAULT_COLLATION = """
    SELECT coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale', datcollate::text)
    FROM pg_database AS d WHERE datname = current_database()"""
COLLATIONS = """
    SELECT DISTINCT format('%I.%I', n.nspname, l.collname)
    FROM pg_attribute AS a JOIN pg_collation AS l ON l.oid = a.attcollation
      JOIN pg_namespace AS n ON n.oid = l.collnamespace JOIN pg_class AS c ON c.oid = a.attrelid
    WHERE c.relkind IN ('r', 'p') AND n.nspname = 'pg_catalog' AND l.collname <> 'default'
      AND c.oid >= 16384"""


def inspect(source: Side | None, cluster: Side) -> dict[str, Any]:
    return {
        "source": {**of_source(source), "settings": _missing_settings(source, cluster)} if source else None,
        "cluster": of_cluster(cluster),
    }


def common(side: Side) -> dict[str, Any]:
    settings = dict(
        side.rows(
            "SELECT name, setting FROM pg_settings WHERE name IN ('wal_level', 'max_replication_slots',"
            " 'max_wal_senders', 'max_logical_replication_workers', 'wal_sender_timeout',"
            " 'wal_receiver_timeout')"
        )
    )
    return {
        "version": side.version,
        "closed": side.closed,
        "wal_level": settings["wal_level"],
        "free_slots": int(settings["max_replication_slots"])
        - side.value("SELECT count(*) FROM pg_replication_slots"),
        "free_senders": int(settings["max_wal_senders"])
        - side.value("SELECT count(*) FROM pg_stat_replication"),
        "workers": int(settings["max_logical_replication_workers"]),
        "sender_timeout_seconds": int(settings["wal_sender_timeout"]) / 1000,
        "receiver_timeout_seconds": int(settings["wal_receiver_timeout"]) / 1000,
        "extensions": [name for (name,) in side.rows("SELECT extname FROM pg_extension ORDER BY 1")],
        "collation": side.value(_DEFAULT_COLLATION),
        "slots": {name: side.slot(name) for name in (FORWARD, BACK)},
        "subscriptions": {name: enabled for _, name, enabled, _ in side.rows(OURS)},
    }


def of_source(side: Side) -> dict[str, Any]:
    encoding, size = side.rows(
        "SELECT pg_encoding_to_char(encoding), pg_database_size(oid) FROM pg_database"
        " WHERE datname = current_database()"
    )[0]
    return {
        **common(side),
        "standby": side.value("SELECT pg_is_in_recovery()"),
        "administrator": side.value(
            "SELECT bool_or(rolname = current_user AND rolsuper"
            " OR rolname = ANY (%s) AND pg_has_role(oid, 'member')) FROM pg_roles",
            list(ADMINISTRATORS),
        ),
        "user": side.value("SELECT current_user"),
        "encoding": encoding,
        "size": size,
        "tables": [[table.name, table.size_bytes] for table in side.tables()],
        "unidentified": [name for (name,) in side.rows(UNIDENTIFIED)],
        "collations": [name for (name,) in side.rows(COLLATIONS)],
        "wal_retention": _wal_retention(side),
        "extension_data": [
            name for name, rows in side.rows(CONFIGURATION_TABLES) if _has_rows(side, name, rows)
        ],
        # A role's setting overrides the database's, with which the switch stops writes.
        "always_writable": [
            [role, in_database]
            for role, in_database, setting in side.rows(SETTINGS)
            if role and setting.lower() in [f"{READ_ONLY}={off}" for off in ("off", "false", "no", "0")]
        ],
        "large_objects": side.value("SELECT count(*) FROM pg_largeobject_metadata"),
        "unlogged": [
            name
            for (name,) in side.rows(
                "SELECT format('%I.%I', n.nspname, c.relname) FROM pg_class AS c JOIN pg_namespace AS n"
                " ON n.oid = c.relnamespace WHERE c.relpersistence = 'u' AND c.relkind = 'r' ORDER BY 1"
            )
        ],
        "patroni": bool(
            side.value("SELECT count(*) FROM pg_stat_activity WHERE application_name ~ '^Patroni'")
        ),
        "longest_seconds": float(
            side.value(
                "SELECT coalesce(max(extract(epoch FROM clock_timestamp() - xact_start)), 0)"
                " FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL"
            )
        ),
    }


def _wal_retention(side: Side) -> dict[str, float] | None:
    """How much WAL a slot may keep, and how fast that fills. None if there is no limit."""
    if side.version < SLOT_LIMITS:
        return None
    limit, always_kept = side.rows(
        "SELECT pg_size_bytes(current_setting('max_slot_wal_keep_size')),"
        " pg_size_bytes(current_setting('wal_keep_size'))"
    )[0]
    if limit < 0:
        return None
    written = side.value(WRITTEN_PER_SECOND) if side.version >= WAL_STATISTICS else 0
    rate = float(written or 0) + float(side.value(SWITCHED_PER_SECOND) or 0)
    return {"bytes": max(limit, always_kept), "bytes_per_second": rate}


def _has_rows(side: Side, table: str, condition: str) -> bool:
    try:
        return bool(side.value(f"SELECT EXISTS (SELECT FROM {table} {condition})"))
    except psycopg2.ProgrammingError:  # a managed service may not let us read it
        return True


def _missing_settings(source: Side, cluster: Side) -> list[str]:
    """Names of the source's settings that the cluster's database lacks. Values may be secrets."""
    present = {setting for role, _, setting in cluster.rows(SETTINGS) if not role}
    missing = []
    for role, _, setting in source.rows(SETTINGS):
        name = setting.partition("=")[0]
        if setting not in present and name not in (READ_ONLY, "role"):
            missing.append(f"{name} (role {role})" if role else name)
    return missing


def of_cluster(side: Side) -> dict[str, Any]:
    return {
        **common(side),
        "content": [name for (name,) in side.rows(CONTENT)],
        "copied": side.value("SELECT to_regclass(%s) IS NOT NULL", MARKS),
        "way_back": bool(side.value("SELECT 1 FROM pg_publication WHERE pubname = %s", BACK)),
        "collations": [
            name
            for (name,) in side.rows(
                "SELECT format('%I.%I', n.nspname, l.collname) FROM pg_collation AS l JOIN pg_namespace AS n"
                " ON n.oid = l.collnamespace WHERE n.nspname = 'pg_catalog'"
            )
        ],
        "errors": _errors(side),
    }


def _errors(side: Side) -> int:
    """Failures of the subscription's workers, whose reasons are in PostgreSQL's log."""
    return int(
        side.value(
            "SELECT coalesce(sum(apply_error_count + sync_error_count), 0) FROM pg_stat_subscription_stats"
            " WHERE subname = %s",
            FORWARD,
        )
    )


def progress(source: Side, cluster: Side) -> dict[str, Any]:
    """The progress of the copy, by the sizes of the source's tables."""
    states = dict(
        cluster.rows(
            "SELECT format('%I.%I', n.nspname, c.relname), r.srsubstate::text FROM pg_subscription_rel AS r"
            " JOIN pg_subscription AS s ON s.oid = r.srsubid JOIN pg_class AS c ON c.oid = r.srrelid"
            f" JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE s.subname = '{FORWARD}'"
        )
    )
    copying = dict(
        cluster.rows(
            "SELECT format('%I.%I', n.nspname, c.relname), p.tuples_processed FROM pg_stat_progress_copy AS p"
            " JOIN pg_class AS c ON c.oid = p.relid JOIN pg_namespace AS n ON n.oid = c.relnamespace"
        )
    )
    tables = source.tables()
    done = 0
    for table in tables:
        # s: copied, and catching up; r: replicating normally.
        if states.get(table.name) in ("f", "s", "r"):
            done += table.size_bytes
        elif table.rows:
            done += int(table.size_bytes * min(1.0, copying.get(table.name, 0) / table.rows))
    slot = source.slot(FORWARD)
    return {
        "tables": len(tables),
        "ready": sum(states.get(table.name) == "r" for table in tables),
        "bytes": sum(table.size_bytes for table in tables),
        "done": done,
        # An interrupted step may have left the subscription disabled.
        "incomplete": cluster.value("SELECT to_regclass(%s) IS NOT NULL", LATER)
        or (FORWARD, False) in [(name, enabled) for _, name, enabled, _ in cluster.rows(OURS)],
        "errors": _errors(cluster),
        "kept": slot[1] if slot else 0,
    }
