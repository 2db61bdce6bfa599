"""`bulkhead db.restore --to TIME`: point-in-time recovery of the database cluster.

After a restore, no member can resume replication from its old position. So all members stop, one is restored
outside Patroni and becomes the primary, and the others are cloned from it. The former primary is cloned last,
and until then its data allows a rollback.
"""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.history import RESTORE, past_operations
from bulkhead.config import applications
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FATAL, CancelledError, Error, FailedError, HostError, RefusedError, SettingsError
from bulkhead.operations.skeleton.moment import EXAMPLE, LATEST, Moment, moment_of, parse_target
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.restore import clients, history, plan
from bulkhead.operations.tiers.databases.restore.cluster import Databases
from bulkhead.operations.tiers.databases.restore.history import Entry, Progress
from bulkhead.operations.tiers.databases.restore.plan import DatabaseHost, RestorePlan
from bulkhead.operations.tiers.databases.restore.source import Source
from bulkhead.terminal import screen

RESUME, BACK = "bulkhead db.restore --resume", "bulkhead db.restore --back"
WITHOUT_ARCHIVE = "With --no-backup, db.restore continues, and the changes that are not archived are lost."
# The marker commits every minute, so a longer silence means that the database was down.
SILENT_SECONDS = 180


@dataclass(frozen=True)
class RestoreRequest:
    """The command's options."""

    to: str | None = None
    resume: bool = False
    back: bool = False
    no_backup: bool = False
    recovers: bool = False  # a stage of `bulkhead recover`


def operate(operation: Operation, connections: Connections, request: RestoreRequest) -> None:
    inventory = operation.inventory
    if not inventory.hosts("databases"):
        raise RefusedError(f"The inventory has no databases ({inventory.sources}).")
    if sum((request.to is not None, request.resume, request.back)) != 1:
        raise SettingsError("Pass exactly one of --to, --resume and --back.", hint=EXAMPLE)
    with operation.locked(connections) as actions:
        past = past_operations(inventory, connections)
        databases = Databases(inventory, connections, actions)
        if request.to is None and (interrupted := history.progress(past)):
            databases.leave_out(interrupted.plan.absent)
        run(operation, databases, request, past)
        if not operation.dry_run and operation.name.startswith(RESTORE):  # a recovery deploys a release next
            clients.record_release(inventory, connections, past, operation.say)
            _verify_other_logins(inventory, connections)


def _verify_other_logins(inventory: Inventory, connections: Connections) -> None:
    """The restore itself logs in as the first application."""
    for own in inventory.per_application[1:]:
        try:
            clients.log_in(own, connections)
        except FailedError as error:
            raise FailedError(
                f"The restore has finished, but for {own.application_name}, {error.message}",
                hint="If it had no database at that time, create an empty one: bulkhead converge",
            ) from None


def run(
    operation: Operation, databases: Databases, request: RestoreRequest, past: Sequence[Sequence[Entry]]
) -> None:
    """`past`: the ledger."""
    interrupted = history.progress(past)
    if interrupted is not None and not interrupted.open:
        interrupted = None
    if request.to is not None:
        if interrupted is not None:
            raise RefusedError(
                f"The restore to {interrupted.plan.target} by {interrupted.by} was interrupted: "
                f"{interrupted.summary}.",
                hint=next_commands(interrupted),
            )
        _start_restore(operation, databases, request.to, past, request)
        return
    if interrupted is None:
        raise RefusedError("No restore was interrupted.", hint="See what is running: bulkhead status")
    operation.say(f"The restore to {interrupted.plan.target} by {interrupted.by}: {interrupted.summary}.")
    if request.back:
        _roll_back(operation, databases, interrupted)
    elif interrupted.returning:
        raise RefusedError("Its rollback has already started, and must be completed.", hint=BACK)
    elif operation.confirm("Continue it?"):
        _perform(operation, databases, interrupted.plan, interrupted.events)


def next_commands(interrupted: Progress) -> str:
    """The commands that complete an interrupted restore or undo it."""
    if interrupted.returning:
        return f"Complete the rollback: {BACK}"
    if interrupted.plan.recovers:
        return f"Continue it: {interrupted.command}"
    undo = f"\n  Or roll back to the data from before it: {BACK}" if interrupted.can_return else ""
    return f"Continue it: {RESUME}{undo}"


def _start_restore(
    operation: Operation,
    databases: Databases,
    to: str,
    past: Sequence[Sequence[Entry]],
    request: RestoreRequest,
) -> None:
    moment = parse_target(to, datetime.now(UTC).astimezone())
    members = databases.inspect()
    _require_unpaused(members)
    host = plan.target_host(members)
    source, is_archived = choose_source(
        databases, members, host, moment, archives=not operation.dry_run, may_lose=request.no_backup
    )
    planned = plan.plan_for(secrets.token_hex(4), moment, members, source)
    planned = replace(
        planned,
        unarchived=planned.leader is not None and not is_archived,
        recovers=request.recovers,
        absent=databases.absent,
    )
    migrations = []
    if moment:
        migrations = databases.migrations_since(planned.leader or host.host, planned.at, past)
    environment = operation.inventory.environment_name
    for line in (
        *plan.lines(planned, source, moment, environment, host.now),
        *plan.consequences(members, migrations, has_cache=bool(operation.inventory.hosts("caches"))),
    ):
        operation.say(line)
    primary = planned.leader if is_archived and not request.no_backup else None
    if primary is not None:
        operation.say(f"  first       {primary} backs up the current data; --no-backup skips that")
    _show_affected_applications(operation)
    if not operation.confirm("This replaces the data of all members.", answer=environment):
        return
    if primary is not None:
        _back_up_present(operation, databases, primary, planned)
    _perform(operation, databases, planned, ())
    if migrations:
        operation.say("The running release may need the undone migrations. Roll back to an earlier one")
        operation.say("(bulkhead rollback), or apply them again (bulkhead app.run python manage.py migrate).")


def _require_unpaused(members: Mapping[str, DatabaseHost]) -> None:
    if paused := next((member.host for member in members.values() if member.paused), None):
        raise RefusedError(
            "Patroni is paused, so it would not start the restored database.",
            hint=f"On {paused}, run: sudo patronictl resume --wait",
        )


def _show_affected_applications(operation: Operation) -> None:
    removed = applications.names(operation.inventory.variables, removed=True)
    if len(names := [*operation.inventory.application_names, *removed]) > 1:
        operation.say(f"  REWINDS     every application: {', '.join(names)}")


def choose_source(
    databases: Databases,
    members: Mapping[str, DatabaseHost],
    host: DatabaseHost,
    moment: Moment | None,
    *,
    archives: bool,
    may_lose: bool = False,
) -> tuple[Source, bool]:
    """The backup that `host` restores, and whether the primary's changes up to now are in the archive.

    `archives`: first make the primary archive them. `may_lose`: continue if it cannot.
    """
    plan.require_possible(moment, host)
    primary = next((member for member in members.values() if member.is_primary and not member.foreign), None)
    if primary is not None and archives:
        try:
            databases.archive_present(primary.host)
        except FATAL:
            raise
        except HostError as error:
            if not may_lose:
                error.hint = error.hint or "Check the backups: bulkhead status\n  " + WITHOUT_ARCHIVE
                raise
            primary = None
    source = databases.source(host.host, moment, primary.timeline if primary else None)
    return source, primary is not None


def _back_up_present(operation: Operation, databases: Databases, primary: str, planned: RestorePlan) -> None:
    to = LATEST if planned.latest else moment_of(planned.at).typed
    without = f"Restore without it: bulkhead db.restore --to '{to}' --no-backup"
    operation.say(f"{primary} backs up the current data. The database keeps serving.")
    try:
        label = databases.back_up_present(primary, operation.say)
    except KeyboardInterrupt:
        raise CancelledError(
            "Stopped (Ctrl-C) before the restore started. The backup continues.", hint=without
        ) from None
    except FATAL:
        raise
    except HostError as error:
        raise FailedError(
            f"{error.message} The restore has not started.",
            hint=f"{error.hint}\n  {without}" if error.hint else without,
        ) from None
    operation.say(f"The current data is in backup {label}.")


class _Journal:
    """The completed steps of this restore, which it also writes to the ledger."""

    def __init__(
        self, planned: RestorePlan, before: Sequence[Entry], record: ledger.Record, command: str
    ) -> None:
        self._command = command
        self._plan = planned
        self._events = list(before)
        self._record = record

    def __call__(self, event: str, **fields: Any) -> None:
        self._events.append({"event": event, **fields})
        self._record(event, **fields)

    @property
    def progress(self) -> Progress:
        return Progress(self._plan, "", "", tuple(self._events), open=True, command=self._command)


@contextmanager
def _recorded(operation: Operation, planned: RestorePlan, before: Sequence[Entry]) -> Iterator[_Journal]:
    """Records the steps. Adds the restore's state and the next commands to errors."""
    with operation.record(
        hosts=list(planned.members),
        restore=planned.recorded(),
        command=operation.command,
        resumed=bool(before),
        back=any(entry["event"] == history.RETURNING for entry in before),
    ) as record:
        journal = _Journal(planned, before, record, operation.command)
        try:
            yield journal
        except KeyboardInterrupt:
            raise CancelledError(_stopped("Stopped (Ctrl-C)", journal), hint=_hint(journal)) from None
        except FATAL:
            raise
        except Error as error:
            raise FailedError(
                _stopped(error.message.rstrip("."), journal), hint=_hint(journal, error)
            ) from None


def _perform(
    operation: Operation, databases: Databases, planned: RestorePlan, before: Sequence[Entry]
) -> None:
    """Runs the steps that are not in `before`."""
    with _recorded(operation, planned, before) as journal:
        _restore(operation, databases, planned, journal)


def _stopped(reason: str, journal: _Journal) -> str:
    if not journal.progress.has(history.STOPPING):
        return f"{reason}. Nothing was changed."
    return f"{reason}.\n  Now {journal.progress.summary}."


def _hint(journal: _Journal, error: Error | None = None) -> str:
    first = f"{error.hint}\n  " if error and error.hint else ""
    return first + (next_commands(journal.progress) if journal.progress.has(history.STOPPING) else "")


def _restore(operation: Operation, databases: Databases, planned: RestorePlan, journal: _Journal) -> None:
    steps = screen.Steps(4 + len(planned.others))
    _stop_members(databases, planned, journal, steps)
    _restore_data(databases, planned, journal, steps)
    _promote(operation, databases, planned, journal, steps)
    _clone(databases, planned, journal, steps)
    steps.step("start a new backup", host=planned.host)
    databases.back_up(planned.host)
    if not planned.recovers and planned.repository and (login := databases.log_in()):
        operation.say(f"{login} logs in with the application's settings.")
    operation.say(f"Restored PostgreSQL to {planned.target} on {listed(planned.members)}.")
    if planned.absent:
        operation.say(f"Left out {listed(planned.absent)}, which gets the restored data when it returns.")


def _stop_members(databases: Databases, planned: RestorePlan, journal: _Journal, steps: screen.Steps) -> None:
    if not journal.progress.has(history.STOPPING):
        journal(history.STOPPING)
    steps.step(f"stop PostgreSQL on {listed(planned.members)}")
    if not journal.progress.has(history.STOPPED):
        for host in _in_stop_order(planned):
            if host == planned.leader and not planned.recovers:
                databases.carry_ids(host, planned.host, planned.id)
            databases.stop(host)
        journal(history.STOPPED)


def _restore_data(databases: Databases, planned: RestorePlan, journal: _Journal, steps: screen.Steps) -> None:
    steps.step(f"restore to {planned.target}", host=planned.host)
    if not journal.progress.has(history.RESTORED):
        result = databases.restore(planned, steps.note)
        journal(history.RESTORED, host=planned.host, **_result(result))
        for line in reached(planned, result):
            steps.note(line)


def _promote(
    operation: Operation, databases: Databases, planned: RestorePlan, journal: _Journal, steps: screen.Steps
) -> None:
    steps.step("become the primary with the restored data", host=planned.host)
    if not journal.progress.has(history.PROMOTED):
        _clear_cache(operation, databases, steps)
        databases.forget(planned.host)
        databases.start(planned.host)
        databases.wait_until_primary(planned.host)
        journal(history.PROMOTED, host=planned.host)
    # In a recovery, load balancers and application servers may not exist yet.
    address = "" if planned.recovers else databases.check_from_outside()
    steps.note(
        f"accepts writes{f' at {address}:5432' if address else ''} after {steps.elapsed_seconds:.0f} s"
    )


def reached(planned: RestorePlan, result: Mapping[str, Any]) -> list[str]:
    """What PostgreSQL reports about the point where it stopped."""
    last = result.get("last_commit")
    report = [f"reached: the last change is from {last or 'the backup'}"]
    if "next_commit" in result:
        report.append(f"         the next one, from {result['next_commit']}, is left out")
    # In UTC, as PostgreSQL prints it, so the texts compare like the times.
    if last and not planned.latest and last < moment_of(planned.at - SILENT_SECONDS).for_postgres:
        report.append("warning: that is minutes before the target time. Was the database down then?")
    if result.get("importing"):
        report.append(
            "warning: an import had not cut over then. Rows may be missing, and sequences are not set"
        )
    return report


def _clear_cache(operation: Operation, databases: Databases, steps: screen.Steps) -> None:
    """Otherwise cached entries of undone rows would still be served."""
    if operation.inventory.hosts("caches") and not databases.clear_cache():
        steps.note("the cache has no primary, so it was not emptied")


def _in_stop_order(planned: RestorePlan) -> list[str]:
    """The primary is last. Otherwise a standby would take over, and the primary would miss its changes."""
    return sorted(planned.members, key=lambda host: host == planned.leader)


def _result(state: Mapping[str, Any]) -> dict[str, Any]:
    return {name: state[name] for name in ("timeline", "last_commit", "next_commit") if name in state}


def _clone(databases: Databases, planned: RestorePlan, journal: _Journal, steps: screen.Steps) -> None:
    for host in planned.others:
        steps.step(f"clone from {planned.host}", host=host)
        if journal.progress.has(history.CLONED, host):
            continue
        journal(history.CLONING, host=host)
        databases.clone(host, force=planned.unarchived or planned.recovers)
        databases.wait_until_streaming(host, steps.note)
        journal(history.CLONED, host=host)


def _roll_back(operation: Operation, databases: Databases, interrupted: Progress) -> None:
    planned = interrupted.plan
    if not interrupted.can_return or planned.leader is None:
        raise RefusedError(
            f"No host still has the data from before the restore: {interrupted.summary}.",
            hint=f"Complete it: {RESUME}\n  Then restore to the time before it: bulkhead db.restore --to "
            "TIME",
        )
    operation.say(
        f"{planned.leader} becomes the primary again, with all the data that it had when it was stopped."
    )
    if interrupted.has(history.PROMOTED):
        operation.say(f"Everything written to {planned.host} since then will be lost.")
    if not operation.confirm("Roll back to the data from before the restore?"):
        return
    with _recorded(operation, planned, interrupted.events) as journal:
        _restore_old_primary(operation, databases, planned, planned.leader, journal)
    operation.say(f"Rolled back to the data from before the restore on {listed(planned.members)}.")


def _restore_old_primary(
    operation: Operation, databases: Databases, planned: RestorePlan, primary: str, journal: _Journal
) -> None:
    others = [host for host in planned.members if host != primary]
    steps, id = screen.Steps(2 + len(others)), f"{planned.id}-back"
    if not journal.progress.has(history.RETURNING):
        journal(history.RETURNING)
    steps.step(f"stop PostgreSQL on {listed(planned.members)}")
    if not journal.progress.has(history.RETURNED):
        if journal.progress.has(history.RESTORED):  # it may have served, even if that is not recorded
            databases.carry_ids(planned.host, primary, id)
        for host in _in_stop_order(planned):
            databases.stop(host)
        databases.abandon(planned.host)

    steps.step("become the primary with the old data", host=primary)
    if not journal.progress.has(history.RETURNED):
        if journal.progress.has(history.RESTORED) and planned.timeline_before:
            databases.leave_timeline(primary, id, planned.timeline_before)
        _clear_cache(operation, databases, steps)
        databases.forget(primary)
        databases.start(primary)
        databases.wait_until_primary(primary)
        journal(history.RETURNED, host=primary)

    # Even hosts that the restore has not touched are cloned. A standby asks its primary for the history of
    # every intermediate timeline, and this primary has none for the timeline that the restore started.
    for host in others:
        steps.step(f"clone from {primary}", host=host)
        databases.clone(host)
        databases.wait_until_streaming(host, steps.note)
