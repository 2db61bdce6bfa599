"""Reads the prerequisites and the progress of an import from both databases. Changes nothing."""

from __future__ import annotations

from typing import Any

from bulkhead.node.database_pair import BACK, FORWARD, LATER, MARKS, OURS, SCHEMA, TABLES, Side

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

# Updates of such a table fail once it is published.
UNIDENTIFIED = f"""
    SELECT name FROM ({TABLES}) AS t (name, rows, size, oid) JOIN pg_class AS c ON c.oid = t.oid
    WHERE c.relreplident = 'n' OR c.relreplident = 'd'
      AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)"""

COLLATIONS = """
    SELECT DISTINCT format('%I.%I', n.nspname, l.collname)
    FROM pg_attribute AS a JOIN pg_collation AS l ON l.oid = a.attcollation
      JOIN pg_namespace AS n ON n.oid = l.collnamespace JOIN pg_class AS c ON c.oid = a.attrelid
    WHERE c.relkind IN ('r', 'p') AND n.nspname = 'pg_catalog' AND l.collname <> 'default'
      AND c.oid >= 16384"""


def look(source: Side | None, cluster: Side) -> dict[str, Any]:
    return {
        "source": of_source(source) if source else None,
        "cluster": of_cluster(cluster),
    }


def common(side: Side) -> dict[str, Any]:
    settings = dict(
        side.rows(
            "SELECT name, setting FROM pg_settings WHERE name IN ('wal_level', 'max_replication_slots',"
            " 'max_wal_senders', 'max_logical_replication_workers')"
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
        "extensions": [name for (name,) in side.rows("SELECT extname FROM pg_extension ORDER BY 1")],
        "slots": {lane: side.slot(lane) for lane in (FORWARD, BACK)},
        "subscriptions": {name: enabled for _, name, enabled, _ in side.rows(OURS)},
    }


def of_source(side: Side) -> dict[str, Any]:
    encoding, collation, size = side.rows(
        "SELECT pg_encoding_to_char(encoding), datcollate, pg_database_size(oid) FROM pg_database"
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
        "collation": collation,
        "size": size,
        "tables": [[table.name, table.size_bytes] for table in side.tables()],
        "unidentified": [name for (name,) in side.rows(UNIDENTIFIED)],
        "collations": [name for (name,) in side.rows(COLLATIONS)],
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
        # s: copied, and catching up; r: follows like the others.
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
