"""A preview's own PostgreSQL instance. The application owns its database, and is no superuser."""

from __future__ import annotations

import contextlib
import os
import re
import tempfile
from collections.abc import Iterator, Mapping
from typing import IO, Any

from bulkhead.node.errors import Refusal
from bulkhead.node.preview import units
from bulkhead.node.preview.disk import DATABASE_USER
from bulkhead.node.preview.production import run_privately
from bulkhead.node.preview.slots import INSIDE, Preview, Slot, settings
from bulkhead.node.probes.database_copy import INCOMING, Session, create_incoming, session
from bulkhead.node.processes import capture
from bulkhead.node.schema.timings import EVENT_TRIGGER

DIRECTORY = INSIDE / "database"
# Entries of a dump that only a superuser can restore, or that have addresses and passwords of other systems.
OMITTED = r"(COMMENT - )?(EXTENSION|EVENT TRIGGER|SERVER|USER MAPPING|FOREIGN (TABLE|DATA WRAPPER)) "


def _identity(slot: Slot) -> tuple[str, str]:
    return f"User={DATABASE_USER}", f"SupplementaryGroups={slot.user}"


def start(slot: Slot) -> None:
    options = {
        "port": slot.ports["database"],
        "listen_addresses": "127.0.0.1",
        "unix_socket_directories": DIRECTORY,
        "ssl": "on",
        "ssl_cert_file": INSIDE / "etc/server.crt",
        "ssl_key_file": INSIDE / "etc/server.key",
        "shared_buffers": "32MB",
        "maintenance_work_mem": "32MB",
        "max_connections": 30,
        "wal_level": "minimal",
        "max_wal_senders": 0,
        "min_wal_size": "32MB",
        "max_wal_size": "96MB",
        "log_checkpoints": "off",
        # No statements or rows, as in production.
        "log_error_verbosity": "terse",
        "log_min_error_statement": "panic",
        "shared_preload_libraries": settings()["database"]["libraries"],
    }
    arguments = (f"--{name}={value}" for name, value in options.items())
    command = [f"{settings()['database']['programs']}/postgres", "-D", DIRECTORY, *arguments]
    units.start(
        slot, "database", command, *_identity(slot), "Type=notify", "KillMode=mixed", "KillSignal=SIGINT"
    )


def create(slot: Slot, preview: Preview, layout: Mapping[str, Any]) -> None:
    """Starts a new instance. `layout` has the `collation`, `extensions` and `search_path` of its database."""
    initdb = [
        f"{settings()['database']['programs']}/initdb",
        *("--username=postgres", "--auth-local=trust", "--auth-host=scram-sha-256", "--encoding=UTF8"),
        *("--locale-provider=builtin", "--builtin-locale=C.UTF-8", "--locale=C.UTF-8", DIRECTORY),
    ]
    result = capture(
        units.command_line(slot, "initdb", initdb, *_identity(slot), options=["--wait", "--pipe"])
    )
    if result.returncode:
        raise Refusal(f"initdb failed: {result.stderr.strip()}")
    start(slot)
    name, path = settings()["application"], layout["search_path"]
    with _superuser(slot, "postgres") as server:
        server.run("CREATE ROLE {} LOGIN", INCOMING)
        create_incoming(layout["extensions"], layout["collation"], str(slot.own / "database"))
        server.run("ALTER DATABASE {} RENAME TO {}", INCOMING, name)
        server.run("ALTER ROLE {} RENAME TO {}", INCOMING, name)
        server.run(f"ALTER ROLE {{}} PASSWORD '{preview.password}'", name)
        server.run(f"ALTER DATABASE {{}} SET search_path = {', '.join(['{}'] * len(path))}", name, *path)


@contextlib.contextmanager
def _superuser(slot: Slot, database: str) -> Iterator[Session]:
    os.environ["PGPORT"] = str(slot.ports["database"])
    with session(database, str(slot.own / "database")) as server:
        yield server


def restorable(listing: str, existing_schemas: list[str]) -> str:
    """The lines of `pg_restore --list` to load."""
    schemas = "".join(f"|SCHEMA - {re.escape(name)} " for name in existing_schemas)
    omitted = re.compile(rf"\d+; \d+ \d+ ({OMITTED}{schemas})")
    return "".join(line for line in listing.splitlines(keepends=True) if not omitted.match(line))


def load(slot: Slot, preview: Preview, dump: IO[bytes], layout: Mapping[str, Any]) -> None:
    name, restore = settings()["application"], f"{settings()['database']['programs']}/pg_restore"
    login = {"PGHOST": "127.0.0.1", "PGPORT": str(slot.ports["database"]), "PGPASSWORD": preview.password}
    options = {"user": slot.user, "group": slot.user, "extra_groups": [], "cwd": "/", "env": login}
    dump.seek(0)
    listing = run_privately("reading the dump", [restore, "--list"], stdin=dump, **options)
    with tempfile.NamedTemporaryFile("w") as entries:
        entries.write(restorable(listing, [schema for _, schema in layout["extensions"]]))
        entries.flush()
        os.fchmod(entries.fileno(), 0o644)
        os.lseek(dump.fileno(), 0, os.SEEK_SET)
        arguments = ("--exit-on-error", "--no-owner", "--no-tablespaces", f"--use-list={entries.name}")
        command = [restore, *arguments, f"--username={name}", f"--dbname={name}"]
        run_privately("loading the dump", command, stdin=dump, **options)


def prepare_rehearsal(slot: Slot) -> None:
    """Call it after the scrub."""
    with _superuser(slot, settings()["application"]) as server:
        # Statistics have sample values, and ANALYZE keeps those of an emptied table.
        server.run("DELETE FROM pg_statistic")
        server.run("DELETE FROM pg_statistic_ext_data")
        server.run("ANALYZE")
        server.query(EVENT_TRIGGER)
