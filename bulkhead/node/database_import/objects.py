"""What `bulkhead db.import` creates in a database, and the SQL that removes it."""

from __future__ import annotations

# Publication, subscription and replication slot of one direction have the same name.
FORWARD = "bulkhead_import"  # from the source to the cluster
BACK = "bulkhead_back"
ROLE = "bulkhead_import"  # in the cluster, for the source's subscription
# A schema in both databases. Its table holds markers: once a marker arrives, so have all earlier changes.
SCHEMA = "bulkhead_import"
MARKS = f"{SCHEMA}.marks"
LATER = f"{SCHEMA}.later"  # in the cluster: statements deferred until the copy finishes
SCRATCH = "bulkhead_import_scratch"  # a database in the cluster, while schemas are compared
READ_ONLY = "default_transaction_read_only"


def removal_statements(database: str, owner: str) -> list[str]:
    """SQL that removes an import from a database of the cluster, and makes the database writable again.

    A superuser runs the statements in that database, in order, in one session and with autocommit. They do
    not contact the other side, change nothing if there was no import, and can be repeated.
    """
    return [
        f"SET {READ_ONLY} = off",
        # Both directions: in a major upgrade, the source is a cluster too.
        _drop_subscription(FORWARD),
        _drop_subscription(BACK),
        f"DROP PUBLICATION IF EXISTS {FORWARD}, {BACK}",
        # A superuser of this name is the operator's login for such an upgrade.
        _if_exists(f"pg_roles WHERE rolname = '{ROLE}' AND NOT rolsuper", f"DROP ROLE {ROLE}"),
        _on_slots("pg_terminate_backend(active_pid, 10000)"),
        _on_slots("pg_drop_replication_slot(slot_name)"),
        f"DROP DATABASE IF EXISTS {SCRATCH} WITH (FORCE)",
        # Last, because the schema shows that there is an import. Without one, the setting is the operator's.
        _if_exists(
            f"pg_namespace WHERE nspname = '{SCHEMA}'",
            *reopening_statements(database, owner),
            f"DROP SCHEMA {SCHEMA} CASCADE",
        ),
    ]


def closing_statements(database: str) -> list[str]:
    """SQL that makes new sessions in a database of the cluster read-only, whichever role logs in."""
    return [
        f"ALTER DATABASE {_identifier(database)} SET {READ_ONLY} = on",
        # A converge creates extensions as this role.
        f"ALTER ROLE postgres IN DATABASE {_identifier(database)} SET {READ_ONLY} = off",
    ]


def reopening_statements(database: str, owner: str) -> list[str]:
    """SQL that undoes closing_statements(), and the owner's setting of a restored backup."""
    name = _identifier(database)
    return [
        f"ALTER DATABASE {name} RESET {READ_ONLY}",
        f"ALTER ROLE postgres IN DATABASE {name} RESET {READ_ONLY}",
        f"ALTER ROLE {_identifier(owner)} IN DATABASE {name} RESET {READ_ONLY}",
    ]


def _drop_subscription(name: str) -> str:
    return _if_exists(
        "pg_subscription JOIN pg_database AS d ON d.oid = subdbid"
        f" WHERE subname = '{name}' AND datname = current_database()",
        f"ALTER SUBSCRIPTION {name} DISABLE",
        f"ALTER SUBSCRIPTION {name} SET (slot_name = NONE)",
        # While tables are being copied, DROP connects to the publisher even without a slot.
        f"ALTER SUBSCRIPTION {name} CONNECTION 'host=/nonexistent'",
        f"DROP SUBSCRIPTION {name}",
    )


def _on_slots(call: str) -> str:
    return (
        f"SELECT {call} FROM pg_replication_slots"
        f" WHERE slot_name IN ('{FORWARD}', '{BACK}') AND database = current_database()"
    )


def _if_exists(rows: str, *statements: str) -> str:
    block = f"BEGIN IF EXISTS (SELECT FROM {rows}) THEN {'; '.join(statements)}; END IF; END"
    return "DO E'" + block.replace("\\", "\\\\").replace("'", "''") + "'"


def _identifier(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
