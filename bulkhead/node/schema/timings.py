"""Measures each migration in a preview: its time, and the tables that it locks."""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bulkhead.node.schema.catalog import query

_NOTED = "current_setting('bulkhead.locks', true)"
_HELD = """(SELECT string_agg(relation || ':' || mode, ' ') FROM pg_catalog.pg_locks
    WHERE pid = pg_backend_pid() AND locktype = 'relation')"""
# A migration that is not atomic releases its locks after each statement, so this notes them in the session.
EVENT_TRIGGER = f"""
CREATE SCHEMA bulkhead_preview;
CREATE FUNCTION bulkhead_preview.note_locks() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM set_config('bulkhead.locks', string_agg(DISTINCT held, ' '), false)
    FROM string_to_table(concat_ws(' ', {_NOTED}, {_HELD}), ' ') AS held;
END $$;
CREATE EVENT TRIGGER bulkhead_note_locks ON ddl_command_end EXECUTE FUNCTION bulkhead_preview.note_locks()"""
_TABLES = """SELECT oid::text, relname FROM pg_class WHERE relkind IN ('r', 'p', 'm')
    AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)' AND relname !~ '^bulkhead_'"""
# What each mode of lock blocks, the weakest first.
_BLOCKED = {
    **dict.fromkeys(("ShareLock", "ShareRowExclusiveLock", "ExclusiveLock"), "writes"),
    "AccessExclusiveLock": "reads and writes",
}


class Timings:
    """Appends a line of JSON to the file for each migration. Does nothing if the file does not exist."""

    def __init__(self, connection: Any, file: Path) -> None:
        self._connection, self._file = connection, file
        # Nothing waits for a table that these migrations create.
        self._tables = dict(query(connection, _TABLES)) if file.exists() else None

    @contextlib.contextmanager
    def measured(self, migration: str) -> Iterator[None]:
        """Use it inside the migration's transaction."""
        if self._tables is None:
            yield
            return
        query(self._connection, "SELECT set_config('bulkhead.locks', '', false)")
        started = time.monotonic()
        yield
        seconds = time.monotonic() - started
        held = set(query(self._connection, f"SELECT concat_ws(' ', {_NOTED}, {_HELD})")[0][0].split())
        locks = {
            table: blocked
            for mode, blocked in _BLOCKED.items()
            for oid, table in self._tables.items()
            if f"{oid}:{mode}" in held
        }
        with self._file.open("a") as file:
            print(json.dumps({"name": migration, "seconds": round(seconds, 2), "locks": locks}), file=file)
