"""Runs on the primary's host, as the user postgres: loads a dump's schema into a scratch server.

That server has the live one's programs, roles and collations, and no network. The live one is only read.
"""

import contextlib
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import psycopg2

from bulkhead.node.probes.database_copy import (
    INCOMING,
    POLL_SECONDS,
    TABLES,
    create_incoming,
    run_step,
    session,
)

_INHERITED = ("shared_preload_libraries", "max_locks_per_transaction")
_SETTINGS = {
    "listen_addresses": "",
    "shared_buffers": "16MB",
    "fsync": "off",
    "autovacuum": "off",
    "max_wal_size": "16MB",
    "max_worker_processes": "0",  # a job could act on other systems
    "lc_messages": "C",
}
_ROLES = "SELECT rolname, pg_has_role(%s, oid, 'usage') FROM pg_roles"
_SCHEMAS = "SELECT nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)' ORDER BY 1"
# The tables of which their owner can read no row, with the roles that can.
_HIDDEN = """
    SELECT c.oid::regclass::text, array_remove(array_agg(DISTINCT r.rolname::text), NULL) FROM pg_class AS c
    LEFT JOIN pg_policy AS p ON polrelid = c.oid AND polpermissive AND polcmd IN ('r', '*')
    LEFT JOIN pg_roles AS r ON r.oid = ANY (polroles)
    WHERE relrowsecurity AND relforcerowsecurity GROUP BY c.oid
    HAVING bool_or(0 = ANY (polroles) OR pg_has_role(relowner, r.oid, 'usage')) IS NOT TRUE"""


def try_schema(
    owner: str, statements: Sequence[str], extensions: Sequence[Sequence[str]], collation: str
) -> dict[str, Any]:
    """`statements` has one character for each byte, because a dump can have any encoding."""
    with session() as live:
        programs = Path(live.column("SELECT setting FROM pg_config WHERE name = 'BINDIR'")[0])
        settings = {name: live.column("SELECT current_setting(%s)", name)[0] for name in _INHERITED}
        roles = dict(live.query(_ROLES, owner))
        collations = live.column("SELECT collname::text FROM pg_collation")
    with _scratch_server(programs, settings) as socket:
        with session(socket=socket) as server:
            server.run("CREATE ROLE {} LOGIN", INCOMING)
            new_roles = roles.keys() - server.column("SELECT rolname FROM pg_roles")
            for role in new_roles:
                server.run("CREATE ROLE {}", role)
                if roles[role]:
                    server.run("GRANT {} TO {}", role, INCOMING)
        create_incoming(extensions, collation, socket)
        with session(INCOMING, socket) as incoming:
            # initdb has also imported the locales that the host got after the live server was created.
            incoming.query(
                "DELETE FROM pg_collation WHERE collprovider = 'c' AND collname <> ALL (%s)", collations
            )
            failures = list(_failures(statements, socket))
            tables: dict[str, list[str]] = {schema: [] for schema in incoming.column(_SCHEMAS)}
            for _, schema, name, *_ in incoming.query(TABLES):
                tables[schema].append(name)
            return {"failures": failures, "tables": tables, "hidden": dict(incoming.query(_HIDDEN))}


def _failures(statements: Sequence[str], socket: str) -> Iterator[tuple[int, str]]:
    with session(INCOMING, socket, INCOMING) as loader:
        for index, statement in enumerate(statements):
            try:
                loader.query(statement.encode("latin-1"))
            except psycopg2.DatabaseError as error:
                if error.pgcode is None:  # the connection is lost
                    raise
                yield index, error.diag.message_primary


@contextlib.contextmanager
def _scratch_server(programs: Path, settings: Mapping[str, str]) -> Iterator[str]:
    """The directory of its socket. Not in /tmp, which is in memory."""
    with tempfile.TemporaryDirectory(prefix="bulkhead-trial-", dir="/var/tmp") as socket:
        data = f"--pgdata={socket}/data"
        options = ["--no-sync", "--auth=trust", "--username=postgres", "--locale=C.UTF-8", "--wal-segsize=1"]
        created = subprocess.run([programs / "initdb", data, *options], capture_output=True, text=True)
        if created.returncode:
            sys.exit(" ".join(created.stderr.split()))
        command = [str(programs / "postgres"), "-D", f"{socket}/data", "-k", socket]
        command += [f"--{name}={value}" for name, value in {**settings, **_SETTINGS}.items()]
        with open(f"{socket}/log", "w+") as log, subprocess.Popen(command, stdout=log, stderr=log) as server:
            try:
                while subprocess.run([programs / "pg_isready", "--quiet", "--host", socket]).returncode:
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        server.wait(POLL_SECONDS)
                        log.seek(0)
                        sys.exit(" ".join(log.read().split()))
                yield socket
            finally:
                server.send_signal(signal.SIGQUIT)


def main(request: Mapping[str, Any]) -> None:
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit("the trial was stopped"))  # so that it cleans up
    run_step(request, try_schema)
