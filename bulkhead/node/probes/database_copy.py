"""Runs on a database host, as the user postgres: one step of `bulkhead db.copy` or `db.load`.

`export` runs on the temporary copy in the source environment, all other steps in the target environment.
main() prints the step's result as JSON, or the reason for a failure on standard error.
"""

import contextlib
import json
import os
import pwd
import re
import shutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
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
MARK = "# bulkhead db.copy"
# Whatever the database's owner has configured, its code must not run in the superuser's session.
OPTIONS = (
    "-c search_path=pg_catalog -c event_triggers=off -c role=none -c default_transaction_read_only=off"
    " -c statement_timeout=0 -c lock_timeout=0"
)
POLL_SECONDS = 0.05
# Other roles keep their own search path and role.
LOGIN_OPTIONS = "-c default_transaction_read_only=off -c statement_timeout=0 -c lock_timeout=0"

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
COLLATION = """
    SELECT CASE datlocprovider WHEN 'i' THEN datlocale ELSE 'C' END FROM pg_database
    WHERE datname = current_database()"""
# Without those of extensions. The number of rows is exact only between a load and ANALYZE.
TABLES = """
    SELECT c.oid, nspname, relname, relforcerowsecurity, pg_stat_get_live_tuples(c.oid)
    FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|information_schema$)' AND NOT EXISTS (
        SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
    ORDER BY 2, 3"""
# Each rotation of the password creates a login with a higher number.
_LOGIN = """
    SELECT rolname FROM pg_roles WHERE rolcanlogin AND rolname ~ ('^' || %s || '(_[0-9]+)?$')
    AND pg_has_role(oid, %s, 'member') ORDER BY oid DESC LIMIT 1"""
_OWNER = "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()"
# In the order of precedence.
_SEARCH_PATHS = """
    SELECT substr(setting, length('search_path=') + 1)
    FROM pg_db_role_setting LEFT JOIN pg_database AS d ON d.oid = setdatabase, unnest(setconfig) AS setting
    WHERE setting ^@ 'search_path=' AND (setdatabase = 0 OR datname = current_database())
    AND (setrole = 0 OR pg_get_userbyid(setrole) = %s) ORDER BY setrole = 0, setdatabase = 0"""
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
def session(database: str = "postgres", socket: str = "", role: str = "postgres") -> Iterator[Session]:
    connection = psycopg2.connect(
        host=socket or LIVE_SOCKET,
        dbname=database,
        user=role,
        application_name="bulkhead",
        options=OPTIONS if role == "postgres" else LOGIN_OPTIONS,
    )
    with contextlib.closing(connection):
        connection.autocommit = True
        yield Session(connection)


def free_bytes() -> int:
    return shutil.disk_usage("/var/lib/postgresql").free


def _space() -> tuple[int, int]:
    """The free bytes, and the reserve."""
    return free_bytes(), reserve_bytes("/var/lib/postgresql")


def inspect(database: str, socket: str = "") -> dict[str, Any]:
    with session(database, socket) as server:
        extensions, path = server.query(EXTENSIONS), search_path(server)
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
            "migrations": _migrations(server, path),
            "search_path": path,
            "collation": server.column(COLLATION)[0],
        }


def search_path(server: Session) -> list[str]:
    """The schemas in which the application's sessions look for tables."""
    owner = server.column(_OWNER)[0]
    setting = [*server.column(_SEARCH_PATHS, _login(server, owner)), '"$user", public'][0]
    names = [
        quoted.replace('""', '"') or bare.lower()
        for quoted, bare in re.findall(r'"((?:[^"]|"")*)"|([^,\s]+)', setting)
    ]
    existing = server.column("SELECT nspname FROM pg_namespace")
    return [name for name in (owner if name == "$user" else name for name in names) if name in existing]


def _login(server: Session, owner: str) -> str:
    return str([*server.column(_LOGIN, owner, owner), owner][0])


def _migrations(server: Session, path: Sequence[str]) -> list[str]:
    """Django's applied migrations. A view of that name would run the application's code as the superuser."""
    schemas = {schema for _, schema, name, *_ in server.query(TABLES) if name == "django_migrations"}
    for schema in path:
        if schema in schemas:
            applied = server.run("SELECT app, name FROM ONLY {}.django_migrations", schema)
            return sorted(f"{app}.{name}" for app, name in applied)
    return []


def require_copy(server: Session) -> None:
    if server.column("SHOW listen_addresses") != [""]:
        sys.exit("the server accepts network connections, so it is not a temporary copy")


def export(database: str, socket: str, privileged: Sequence[str]) -> list[str]:
    """Removes from the temporary copy what must not be in the dump, and returns the names of those objects.
    The target creates the `privileged` extensions and their schemas itself."""
    with session(database, socket) as copy:
        require_copy(copy)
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


def prepare(owner: str, extensions: Sequence[Sequence[str]], collation: str = "C") -> None:
    """Creates the empty database, and the login that loads it."""
    clean()
    with session() as server:
        server.run("CREATE ROLE {} LOGIN", INCOMING)
        set_login_rules(server, INCOMING, INCOMING, _login(server, owner))
    create_incoming(extensions, collation)


def create_incoming(extensions: Sequence[Sequence[str]], collation: str, socket: str = "") -> None:
    """`extensions`: the name and schema of each."""
    with session(socket=socket) as server:
        create = "CREATE DATABASE {0} OWNER {0} ENCODING 'UTF8' TEMPLATE template0"
        locale = "" if collation == "C" else " LOCALE_PROVIDER icu ICU_LOCALE {1}"
        server.run(create + locale, INCOMING, collation)
    with session(INCOMING, socket) as incoming:
        for name, schema in extensions:
            if schema != "pg_catalog":
                incoming.run("CREATE SCHEMA IF NOT EXISTS {} AUTHORIZATION {}", schema, INCOMING)
            incoming.run("CREATE EXTENSION IF NOT EXISTS {} SCHEMA {} CASCADE", name, schema)
        # A dump has rows for some tables of extensions, such as PostGIS's spatial_ref_sys.
        for table in incoming.column("SELECT unnest(extconfig)::regclass::text FROM pg_extension"):
            incoming.query(f'GRANT ALL ON {table} TO "{INCOMING}"')


def adopt(owner: str, path: Sequence[str]) -> list[int]:
    """Gives the loaded database to the application's role. Returns the numbers of tables and rows."""
    with session(INCOMING) as incoming:
        incoming.run("REASSIGN OWNED BY {} TO {}", INCOMING, owner)
        incoming.run("DROP OWNED BY {}", INCOMING)  # only its grants are left
        # Providers keep extensions in a schema such as heroku_ext, which their search_path has.
        of_extensions = sorted({schema for _, schema, _ in incoming.query(EXTENSIONS)} - {"pg_catalog"})
        schemas = list(dict.fromkeys([*(path or ["public"]), *of_extensions]))
        # As the database's setting, it applies to every login, pool and standby, and later dumps have it.
        incoming.run(
            f"ALTER DATABASE {{}} SET search_path = {', '.join(['{}'] * len(schemas))}", INCOMING, *schemas
        )
        tables = incoming.query(TABLES)
        rows = _count_rows(_login(incoming, owner), schemas, tables)
        incoming.run("ANALYZE")
    return [len(tables), rows]


def _count_rows(login: str, path: Sequence[str], tables: Sequence[Sequence[Any]]) -> int:
    """Exits unless the application's login finds each table, with the rows that the load has written."""
    by_name = {(schema, name): oid for oid, schema, name, *_ in tables}
    total = 0
    with session(INCOMING, role=login) as application:
        for oid, schema, name, has_forced_policies, loaded in tables:
            first = next((by_name[other, name] for other in path if (other, name) in by_name), None)
            is_found = "SELECT pg_catalog.pg_table_is_visible(%s)"
            if oid == first and not name.startswith("pg_") and not application.column(is_found, oid)[0]:
                sys.exit(
                    f"the role {login} does not find {schema}.{name}, because its search_path is "
                    f"{application.column('SHOW search_path')[0]}. Run: ALTER ROLE {login} RESET search_path"
                )
            application.run("BEGIN")
            if has_forced_policies:  # they may depend on settings that only the application makes
                application.run("ALTER TABLE {}.{} NO FORCE ROW LEVEL SECURITY", schema, name)
            ((rows,),) = application.run("SELECT pg_catalog.count(*) FROM ONLY {}.{}", schema, name)
            application.run("ROLLBACK")
            if rows < loaded:
                sys.exit(f"the role {login} sees {rows} of the {loaded} rows of {schema}.{name}")
            total += rows
    return total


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
        set_login_rules(server, INCOMING)
        for database in (INCOMING, REPLACED):
            server.run("DROP DATABASE IF EXISTS {} WITH (FORCE)", database)
        server.run("DROP ROLE IF EXISTS {}", INCOMING)


def set_login_rules(server: Session, database: str, *roles: str) -> None:
    """Lets the user postgres, who is the superuser already, log in as these roles, instead of earlier ones.

    A SET ROLE would not do: a dump contains functions that could undo it. Patroni writes both files again
    when it starts, so the rules never outlive a restart.
    """
    user = pwd.getpwuid(os.geteuid()).pw_name
    rules = {
        "hba_file": [f'local "{database}" "{role}" peer map=bulkhead_copy {MARK}\n' for role in roles],
        "ident_file": [f'bulkhead_copy {user} "{role}" {MARK}\n' for role in roles],
    }
    for setting, own in rules.items():
        file = Path(server.column("SELECT current_setting(%s)", setting)[0])
        lines = [line for line in file.read_text().splitlines(keepends=True) if MARK not in line]
        replace(file, "".join([*own, *lines]), 0o600)
    server.run("SELECT pg_reload_conf()")


def run_step(request: Mapping[str, Any], *steps: Callable[..., Any]) -> None:
    os.umask(0o077)
    step = next(step for step in steps if step.__name__ == request["step"])
    try:
        print(json.dumps(step(**request["arguments"])))
    except (psycopg2.Error, OSError) as error:
        sys.exit(" ".join(str(error).split()))


def main(request: Mapping[str, Any]) -> None:
    run_step(request, free_bytes, _space, inspect, export, prepare, adopt, swap, clean)
