"""Sessions that block others in the application's database, and what its schema keeps for older releases."""

from collections.abc import Mapping, Sequence
from typing import Any

from bulkhead.config.problem import listed
from bulkhead.errors import escaped
from bulkhead.status.audit import Audit
from bulkhead.status.codes import Code
from bulkhead.status.host_facts import Activity, Blocker, PendingCleanup
from bulkhead.status.tier import Fields
from bulkhead.terminal.text import plural

SHOWN = 5  # of the pending items; the JSON has all


def parse(report: Mapping[str, Any] | None) -> Activity | None:
    if report is None:
        return None
    return Activity(
        tuple(Blocker(**blocker) for blocker in report["blockers"]),
        tuple(PendingCleanup(**row) for row in report["pending"]),
    )


def check(audit: Audit) -> Fields:
    for node in audit.nodes("databases"):
        if node.activity:
            for blocker in node.activity.blockers:
                _report_blocker(audit, node.host, blocker)
            if node.activity.pending:
                _report_pending(audit, node.activity.pending)
            return {"blockers": node.activity.blockers, "pending_cleanup": node.activity.pending}
    return {}


def _report_blocker(audit: Audit, host: str, blocker: Blocker) -> None:
    owner = ", ".join(filter(None, [blocker.user, blocker.program]))
    tables = f" on {listed(blocker.tables)}" if blocker.tables else ""
    state = f"runs {blocker.command or 'a statement'}" if blocker.state == "active" else "is idle"
    message = (
        f"database session {blocker.pid} ({owner}) blocks {plural(blocker.blocked, 'session')}{tables}. "
        f"It {state} in a transaction that started {blocker.seconds} s ago. To cancel it and roll it back:"
    )
    # pg_cancel_backend() has no effect on an idle session.
    hint = audit.on(host, f"\"sudo -u postgres psql -c 'SELECT pg_terminate_backend({blocker.pid:d})'\"")
    audit.report(Code.database_session_blocking, host, escaped(message), hint)


def _report_pending(audit: Audit, pending: Sequence[PendingCleanup]) -> None:
    items = "; ".join(item.description for item in pending[:SHOWN])
    more = f"; and {len(pending) - SHOWN} more" if len(pending) > SHOWN else ""
    message = (
        f"clean-up is pending in the database: {items}{more}. A later deploy finishes it. "
        "To drop now what the live release does not need:"
    )
    hint = audit.command_line("db.cleanup")
    audit.report(Code.database_cleanup_pending, audit.application, escaped(message), hint)
