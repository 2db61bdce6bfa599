"""Takes locks without keeping the site waiting, and names or closes the sessions that hold them."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Collection
from itertools import count
from typing import Any, TypeVar

from django.db import DatabaseError

from bulkhead.node.errors import Refusal
from bulkhead.node.schema.catalog import query
from bulkhead.node.waiting import poll_until

T = TypeVar("T")
ADVISORY_LOCK = 0x62756C6B  # "bulk"
# Requests queue behind each wait. Only a wait beyond deadlock_timeout, 1 s, cancels an autovacuum.
WAIT_SECONDS, VACUUM_WAIT_SECONDS = 0.3, 1.3
DEFAULT_WAIT_SECONDS = 10  # without retries
EXIT_SECONDS = 5
LOCK_ERRORS = ("55P03", "40P01")  # lock_not_available, deadlock_detected
_HERE = "database = (SELECT oid FROM pg_database WHERE datname = current_database())"
# The application's sessions that this login may end. After a rotation, it is a member of the owner.
_OURS = """usesysid IN (
    SELECT oid FROM pg_roles WHERE rolname = session_user
    OR (NOT rolsuper AND pg_has_role(oid, %(owner)s, 'MEMBER')
        AND pg_has_role(session_user, oid, 'USAGE')))"""
_HOLDERS = f"""
SELECT pid, virtualtransaction, min(relname), coalesce(usename, 'autovacuum'), application_name, state,
       extract(epoch FROM clock_timestamp() - xact_start)::int, coalesce({_OURS}, true)
FROM pg_locks JOIN pg_class ON oid = relation JOIN pg_stat_activity USING (pid)
WHERE granted AND pid <> pg_backend_pid() AND {_HERE} AND relname = ANY(%(tables)s)
GROUP BY pid, virtualtransaction, usename, usesysid, application_name, state, xact_start
ORDER BY xact_start"""


def sqlstate(error: BaseException) -> str:
    return str(getattr(error.__cause__, "sqlstate", None) or getattr(error.__cause__, "pgcode", ""))


def is_migrating(connection: Any) -> bool:
    held = f"locktype = 'advisory' AND (classid, objid) = (0, {ADVISORY_LOCK}) AND pid <> pg_backend_pid()"
    return bool(query(connection, f"SELECT 1 FROM pg_locks WHERE {held} AND {_HERE}"))


def take_turn(connection: Any) -> None:
    """The lock lasts as long as the connection."""
    if not query(connection, f"SELECT pg_try_advisory_lock({ADVISORY_LOCK})")[0][0]:
        raise Refusal("another migration is running in this database; wait until it finishes")


def limit_wait(connection: Any, seconds: float) -> None:
    query(connection, f"SET lock_timeout = {max(1, int(seconds * 1000))}")


def close_other_sessions(connection: Any) -> None:
    others = (
        f"FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid() AND {_OURS}"
    )
    clients = f"{others} AND backend_type = 'client backend'"
    terminated = [row[0] for row in _as_login(connection, f"SELECT pid, pg_terminate_backend(pid) {clients}")]

    def have_exited() -> bool:
        return not query(connection, "SELECT 1 FROM pg_stat_activity WHERE pid = ANY(%s)", [terminated])

    # Until a session has exited, it may still commit a write.
    if terminated and not poll_until(have_exited, seconds=EXIT_SECONDS, poll_seconds=0.01):
        raise Refusal("a database session of the application did not close, so no migration was applied")


def _as_login(connection: Any, sql: str, **parameters: Any) -> list[Any]:
    """The owner's role may neither see nor end the sessions of its members."""
    owner, role = query(connection, "SELECT current_user, current_setting('role')")[0]
    query(connection, "SET ROLE NONE")
    try:
        return query(connection, sql, {"owner": owner, **parameters})
    finally:
        query(connection, "SELECT set_config('role', %s, false)", [role])


class Waiter:
    """Waits for the locks on `tables` until the deadline."""

    def __init__(self, connection: Any, tables: Collection[str], deadline: float, *, retries: bool) -> None:
        self.connection, self.tables, self.deadline, self.retries = (
            connection,
            list(tables),
            deadline,
            retries,
        )
        self.reported = ""

    def run(self, attempt: Callable[[], T], *, blocks_others: bool = True) -> T:
        """Repeats `attempt`, a transaction or a single statement, while it times out on a lock."""
        if self.connection.in_atomic_block:
            return attempt()
        retries, has_vacuum = self.retries and blocks_others, False
        for number in count(1):
            seconds = VACUUM_WAIT_SECONDS if has_vacuum or number % 10 == 0 else WAIT_SECONDS
            if not retries:
                seconds = self.deadline - time.time() if self.retries else DEFAULT_WAIT_SECONDS
            limit_wait(self.connection, seconds)
            try:
                result = attempt()
            except DatabaseError as error:
                if sqlstate(error) not in LOCK_ERRORS:
                    raise
            else:
                limit_wait(self.connection, DEFAULT_WAIT_SECONDS)
                self._show_blocker(None)
                return result
            holders = self._lasting_holders(min(0.5 * number, 2) if retries else 0)
            has_vacuum = any(holder[3] == "autovacuum" for holder in holders)
            self._report(holders, gives_up=not retries or time.time() > self.deadline)
        raise AssertionError

    def await_strangers(self, seconds: float) -> None:
        """Before a pause, which cannot end the sessions of other roles, such as a dump's."""
        deadline = min(self.deadline, time.time() + seconds)
        while any(not holder[-1] for holder in self._holders()):
            if not (strangers := [holder for holder in self._lasting_holders(1) if not holder[-1]]):
                break
            self._report(strangers, gives_up=time.time() > deadline)
        self._show_blocker(None)

    def _show_blocker(self, pid: int | None) -> None:
        """For `bulkhead status`, which sees no waiting lock between the attempts."""
        if pid:
            query(self.connection, f"SET application_name = 'migration waits for {pid:d}'")
        elif self.reported:
            query(self.connection, "RESET application_name")

    def _holders(self) -> list[Any]:
        return _as_login(self.connection, _HOLDERS, tables=self.tables) if self.tables else []

    def _lasting_holders(self, seconds: float) -> list[Any]:
        """Sleeps, and returns the transactions that have held a lock all that time, the oldest first."""
        before = {holder[:2] for holder in self._holders()}
        time.sleep(seconds)
        return [holder for holder in self._holders() if holder[:2] in before]

    def _report(self, holders: list[Any], *, gives_up: bool) -> None:
        blocker, hint = "a lock that another session holds", "run: bulkhead status"
        if holders:
            pid, _, table, user, program, state, age, _ = holders[0]
            facts = ", ".join(filter(None, (f"user {user}", program, state, age and f"for {age} s")))
            blocker = f"a lock on {table} that session {pid} holds ({facts})"
            hint = f"let it finish, or run as the database's superuser: SELECT pg_terminate_backend({pid});"
        if gives_up:
            raise Refusal(f"gave up waiting for {blocker}; {hint}")
        if holders and self.reported != holders[0][1]:
            self.reported = holders[0][1]
            self._show_blocker(holders[0][0])
            print(f"Waiting for {blocker}. The site keeps serving.", file=sys.stderr, flush=True)
