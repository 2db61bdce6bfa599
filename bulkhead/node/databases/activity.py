"""What `bulkhead status` reads in an application's database: blocking sessions, and the pending clean-up.

This runs as the superuser, in a database whose objects and default settings the application controls.
"""

from __future__ import annotations

import csv
import glob
import io
import json
from collections.abc import Mapping
from typing import Any

from bulkhead.node.probing import LIMIT, Settings
from bulkhead.node.processes import capture

BLOCKING_SECONDS = 5
# They override those of ALTER DATABASE.
OPTIONS = (
    "-c search_path=pg_catalog -c role=none -c standard_conforming_strings=on -c client_encoding=UTF8"
    " -c datestyle=ISO -c timezone=UTC -c default_transaction_isolation=read\\ committed"
    " -c lock_timeout=100ms"
)
# Only the head of each queue: the sessions behind it block others because they wait themselves.
# A wait for a table counts at once, because a migration waits briefly and retries. Between its attempts, its
# name has the blocker (node/schema/locks.py). A session that holds an advisory lock outside a transaction
# does not count: applications elect a leader that way.
BLOCKERS = r"""
    WITH RECURSIVE waits AS MATERIALIZED (
        SELECT pid, unnest(pg_blocking_pids(pid)) AS blocker, waitstart, locktype, relation
        FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted AND datname = current_database()
        UNION ALL
        SELECT pid, awaited[1]::int, NULL, 'relation', NULL
        FROM pg_stat_activity, regexp_match(application_name, '^migration waits for (\d{1,9})$') AS awaited
        WHERE awaited IS NOT NULL AND datname = current_database()
    ), queues (head, pid) AS (
        SELECT blocker, pid FROM waits WHERE blocker NOT IN (SELECT pid FROM waits)
        UNION SELECT head, waits.pid FROM queues JOIN waits ON blocker = queues.pid
    ), heads AS (
        SELECT head AS pid, count(DISTINCT pid) AS blocked,
               array_remove(array_agg(DISTINCT relname), NULL) AS tables
        FROM queues JOIN waits USING (pid) LEFT JOIN pg_class ON pg_class.oid = relation
        GROUP BY head HAVING bool_or(locktype = 'relation' OR waitstart <= now() - :'age'::interval)
    )
    SELECT coalesce(jsonb_agg(blockers ORDER BY blocked DESC, pid), '[]') FROM (
        SELECT heads.*, coalesce(usename, backend_type) AS user, application_name AS program, state,
               upper(coalesce(substring(query FROM '^\s*([A-Za-z]+)'), '')) AS command,
               extract(epoch FROM now() - xact_start)::int AS seconds
        FROM heads JOIN pg_stat_activity USING (pid) WHERE xact_start <= now() - :'age'::interval
    ) AS blockers;
"""
# COPY runs none of the owner's code. SELECT would: that of a view, and that of an index while it plans.
PENDING = r"""
    SELECT format('COPY %s (description, migration, created) TO STDOUT (FORMAT csv)', oid::regclass)
    FROM pg_class WHERE relname = 'bulkhead_pending' AND relkind = 'r' AND relpersistence = 'p' \gexec
"""
ON_PRIMARY = f"SELECT NOT pg_is_in_recovery() AS leads \\gset\n\\if :leads\n{BLOCKERS}{PENDING}\\endif\n"
FIELDS = ("description", "migration", "created")


def activity(settings: Settings) -> dict[str, Any] | None:
    """The `blockers` and the `pending` rows. None on a standby."""
    # Not Debian's wrapper in /usr/bin, which takes longer than the queries.
    psql = max(glob.glob("/usr/lib/postgresql/*/bin/psql"), default="psql")
    return read(psql, {"PGHOST": "/run/postgresql", "PGDATABASE": settings["database"]}, "postgres")


def read(psql: str, environment: Mapping[str, str], user: str | None) -> dict[str, Any] | None:
    options = f"{OPTIONS} -c statement_timeout={LIMIT.seconds * 1000:.0f}"  # it would outlast a killed psql
    result = capture(
        [psql, "--no-psqlrc", "-qtAw", "--set=ON_ERROR_STOP=1", f"--set=age={BLOCKING_SECONDS} s"],
        input=ON_PRIMARY,
        env={**environment, "PGOPTIONS": options, "PGAPPNAME": "status"},
        user=user,
        cwd="/",
        encoding="utf-8",
        timeout=LIMIT.seconds,
    )
    blockers, _, rows = result.stdout.partition("\n")
    if not blockers and result.returncode:
        raise RuntimeError(result.stderr.strip().partition("\n")[0] or "psql failed")
    if not blockers:
        return None
    # The blockers matter most while a migration has locked that table too.
    records = () if result.returncode else csv.DictReader(io.StringIO(rows), FIELDS)
    pending = [record for record in records if record["description"]]  # the others only undo a change
    return {"blockers": json.loads(blockers), "pending": pending}
