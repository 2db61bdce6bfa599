"""Runs on a database host, as the user postgres: one step of `bulkhead db.copy` or `db.load`.

`export` runs on the temporary copy in the source environment, all other steps in the target environment.
main() prints the step's result as JSON, or the reason for a failure on standard error.
"""

import contextlib
import json
import os
import shutil
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg2
from psycopg2 import sql

from bulkhead.node.databases import sequences
from bulkhead.node.disks.budget import reserve_bytes
from bulkhead.node.files import replace

LIVE_SOCKET = "/run/postgresql"
# The names of applications have no dot, so these cannot be theirs.
INCOMING = "bulkhead.copy"  # the new database, and the role that loads it
REPLACED = "bulkhead.replaced"
# A dump contains functions that run while it loads. They could undo a SET ROLE, so the load logs in without
# privileges. This only lets the user postgres, who is the superuser already, log in as that role.
MARK = "# bulkhead db.copy"
LOGIN_RULES = {
    "hba_file": f"local {INCOMING} {INCOMING} peer map=bulkhead_copy {MARK}\n",
    "ident_file": f"bulkhead_copy postgres {INCOMING} {MARK}\n",
}
# Whatever the database's owner has configured, its code must not run in the superuser's session.
OPTIONS = (
    "-c search_path=pg_catalog -c event_triggers=off -c role=none -c default_transaction_read_only=off"
    " -c statement_timeout=0 -c lock_timeout=0"
)
POLL_SECONDS = 0.05

# In the order of creation, which is that of their dependencies.
EXTENSIONS = """
    SELECT e.extname, n.nspname, r.rolsuper FROM pg_extension AS e
    JOIN pg_namespace AS n ON n.oid = e.extnamespace JOIN pg_roles AS r ON r.oid = e.extowner
    WHERE e.extname <> 'plpgsql' ORDER BY e.oid"""
TRUSTED = """
    SELECT v.name FROM pg_available_extension_versions AS v JOIN pg_available_extensions AS e
    ON (e.name, e.default_version) = (v.name, v.version) WHERE v.trusted OR NOT v.superuser"""
# They hold addresses and passwords of other systems, or only a superuser can create them.
OMITTED = {
    "SERVER": ("pg_foreign_server", "srvname"),
    "FOREIGN DATA WRAPPER": ("pg_foreign_data_wrapper", "fdwname"),
    "EVENT TRIGGER": ("pg_event_trigger", "evtname"),
}
OUTSIDE_EXTENSIONS = """
    SELECT {column} FROM {catalog} AS o WHERE NOT EXISTS (
        SELECT FROM pg_depend WHERE classid = o.tableoid AND objid = o.oid AND deptype = 'e')"""
_COLLATION = """
    SELECT CASE datlocprovider WHEN 'i' THEN datlocale ELSE 'C' END FROM pg_database
    WHERE datname = current_database()"""
RELATIONS = "SELECT oid::regclass::text FROM pg_class WHERE relkind IN ('f', 'v', 'm')"
_RENAME_LOCK = """
    SELECT pid FROM pg_locks JOIN pg_database AS d ON (classid, objid) = (d.tableoid, d.oid)
    WHERE datname = current_database() AND mode = 'AccessExclusiveLock' AND granted"""
_DISCONNECT = """
    SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid()"""


class Session:
    def __init__(self, connection: Any) -> None:
        self._connection = connection

    def run(self, statement: str, *names: str, **named: str) -> list[tuple[Any, ...]]:
        """Returns the rows, if any. The names are quoted as identifiers and replace `{}` and `{key}`."""
        quoted = {key: sql.Identifier(name) for key, name in named.items()}
        return self.query(sql.SQL(statement).format(*map(sql.Identifier, names), **quoted))

    def query(self, statement: Any, *values: Any) -> list[tuple[Any, ...]]:
        with self._connection.cursor() as cursor:
            cursor.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else []

    def column(self, statement: str, *values: Any) -> list[Any]:
        return [row[0] for row in self.query(statement, *values)]


@contextlib.contextmanager
def session(database: str = "postgres", socket: str = LIVE_SOCKET) -> Iterator[Session]:
    connection = psycopg2.connect(host=socket, dbname=database, application_name="bulkhead", options=OPTIONS)
    with contextlib.closing(connection):
        connection.autocommit = True
        yield Session(connection)


def free_bytes() -> int:
    return shutil.disk_usage("/var/lib/postgresql").free


def _space() -> tuple[int, int]:
    """The free bytes, and the reserve."""
    return free_bytes(), reserve_bytes("/var/lib/postgresql")


def inspect(database: str, socket: str = LIVE_SOCKET) -> dict[str, Any]:
    with session(database, socket) as server:
        extensions = server.query(EXTENSIONS)
        return {
            "bytes": server.column("SELECT pg_database_size(current_database())")[0],
            "extensions": {name: schema for name, schema, _ in extensions},
            "privileged": [name for name, _, by_superuser in extensions if by_superuser],
            "trusted": server.column(TRUSTED),
            "replication": server.column(
                "SELECT subname FROM pg_subscription JOIN pg_database AS d ON d.oid = subdbid"
                " WHERE datname = current_database()"
                " UNION SELECT slot_name FROM pg_replication_slots WHERE database = current_database()"
            ),
            "migrations": _migrations(server),
            "collation": server.column(_COLLATION)[0],
        }


def _migrations(server: Session) -> list[str]:
    """Django's applied migrations. A view of that name would run the application's code as the superuser."""
    if server.column("SELECT relkind FROM pg_class WHERE oid = to_regclass('public.django_migrations')") != [
        "r"
    ]:
        return []
    return sorted(
        f"{app}.{name}" for app, name in server.query("SELECT app, name FROM public.django_migrations")
    )


def export(database: str, socket: str, privileged: Sequence[str]) -> list[str]:
    """Removes from the temporary copy what must not be in the dump, and returns the names of those objects.
    The target creates the `privileged` extensions and their schemas itself."""
    with session(database, socket) as copy:
        if copy.column("SHOW listen_addresses") != [""]:
            sys.exit(f"the server at {socket} accepts network connections, so it is not a temporary copy")
        relations = set(copy.column(RELATIONS))
        omitted = []
        for kind, (catalog, column) in OMITTED.items():
            for (name,) in copy.run(OUTSIDE_EXTENSIONS, catalog=catalog, column=column):
                copy.run(f"DROP {kind} {{}} CASCADE", name)
                omitted.append(f"{kind.lower()} {name}")
        omitted += sorted(relations - set(copy.column(RELATIONS)))
        schemas = set()
        for name, schema, _ in copy.query(EXTENSIONS):
            if name in privileged:
                copy.run("COMMENT ON EXTENSION {} IS NULL", name)  # only its owner could restore it
                schemas.add(schema)
        # pg_dump omits CREATE SCHEMA for a member of an extension, and still dumps the schema's contents.
        for (schema,) in copy.run(OUTSIDE_EXTENSIONS, catalog="pg_namespace", column="nspname"):
            if schema in schemas - {"public", "pg_catalog"}:
                copy.run("ALTER EXTENSION plpgsql ADD SCHEMA {}", schema)
    return omitted


def prepare(extensions: Sequence[Sequence[str]], collation: str = "C") -> None:
    """Creates the empty database with these extensions (name, schema), and the login that loads it."""
    clean()
    with session() as server:
        server.run("CREATE ROLE {} LOGIN", INCOMING)
        _set_login_rules(server, present=True)
        create = "CREATE DATABASE {0} OWNER {0} ENCODING 'UTF8' TEMPLATE template0"
        locale = "" if collation == "C" else " LOCALE_PROVIDER icu ICU_LOCALE {1}"
        server.run(create + locale, INCOMING, collation)
    with session(INCOMING) as incoming:
        for name, schema in extensions:
            if schema != "pg_catalog":
                incoming.run("CREATE SCHEMA IF NOT EXISTS {} AUTHORIZATION {}", schema, INCOMING)
            incoming.run("CREATE EXTENSION IF NOT EXISTS {} SCHEMA {} CASCADE", name, schema)
        # A dump has rows for some tables of extensions, such as PostGIS's spatial_ref_sys.
        for table in incoming.column("SELECT unnest(extconfig)::regclass::text FROM pg_extension"):
            incoming.query(f'GRANT ALL ON {table} TO "{INCOMING}"')


def adopt(owner: str) -> None:
    """Gives the loaded database to the application's role, and collects the planner's statistics."""
    with session(INCOMING) as incoming:
        incoming.run("REASSIGN OWNED BY {} TO {}", INCOMING, owner)
        incoming.run("DROP OWNED BY {}", INCOMING)  # only its grants are left
        # Providers keep extensions in a schema such as heroku_ext, which their search_path has.
        if schemas := sorted(
            {schema for _, schema, _ in incoming.query(EXTENSIONS)} - {"public", "pg_catalog"}
        ):
            path = '"$user", public' + ", {}" * len(schemas)
            incoming.run(f"ALTER DATABASE {{}} SET search_path = {path}", INCOMING, *schemas)
        incoming.run("ANALYZE")


def swap(database: str, gap: int) -> None:
    """Renames both databases in one transaction, so an interruption leaves the old or the new data."""
    with session() as server:
        server.run("BEGIN")
        last_values = _rename(server, database, REPLACED)
        with session(INCOMING) as incoming:
            incoming.query(sequences.advance(last_values, gap))
        _rename(server, INCOMING, database)
        server.run("COMMIT")


def _rename(server: Session, database: str, name: str) -> Any:
    """Returns the last values of the database's sequences.

    RENAME blocks new connections and waits five seconds for the existing ones, which are closed meanwhile.
    """
    with ThreadPoolExecutor(1) as pool, session(database) as last:
        renamed = pool.submit(server.run, "ALTER DATABASE {} RENAME TO {}", database, name)
        while not renamed.done() and (not last.column(_RENAME_LOCK) or last.column(_DISCONNECT)):
            time.sleep(POLL_SECONDS)  # PostgreSQL reports neither a lock nor an exit
        last_values = json.loads(last.column(sequences.READ)[0])
    renamed.result()
    return last_values


def clean() -> None:
    """Drops everything that a run creates beside the application's database."""
    with session() as server:
        _set_login_rules(server, present=False)
        for database in (INCOMING, REPLACED):
            server.run("DROP DATABASE IF EXISTS {} WITH (FORCE)", database)
        server.run("DROP ROLE IF EXISTS {}", INCOMING)


def _set_login_rules(server: Session, *, present: bool) -> None:
    """Patroni writes both files again when it starts, so the rules never outlive a restart."""
    for setting, rule in LOGIN_RULES.items():
        file = Path(server.column("SELECT current_setting(%s)", setting)[0])
        lines = [line for line in file.read_text().splitlines(keepends=True) if MARK not in line]
        replace(file, "".join([rule, *lines] if present else lines), 0o600)
    server.run("SELECT pg_reload_conf()")


def main(request: Mapping[str, Any]) -> None:
    os.umask(0o077)
    steps: dict[str, Any] = {
        step.__name__: step for step in (free_bytes, _space, inspect, export, prepare, adopt, swap, clean)
    }
    try:
        print(json.dumps(steps[request["step"]](**request["arguments"])))
    except (psycopg2.Error, OSError) as error:
        sys.exit(" ".join(str(error).split()))
