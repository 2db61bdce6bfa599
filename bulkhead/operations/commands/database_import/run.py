"""`bulkhead db.import`: moves an existing PostgreSQL database into the cluster, with a rollback.

Logical replication copies the rows and then follows the source, which stays live until the cutover.
"""

import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.errors import CancelledError, RefusedError, SettingsError
from bulkhead.node.database_import.objects import FORWARD
from bulkhead.operations.commands.database_import import checks, switch
from bulkhead.operations.commands.database_import.cluster import ImportCluster
from bulkhead.operations.commands.database_import.source import Source, parse, password_of
from bulkhead.operations.commands.database_import.state import (
    ABSENT,
    BETWEEN,
    COPIED,
    SWITCHED,
    Import,
    copied,
    stage_of,
)
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count, duration
from bulkhead.terminal import screen

PROGRESS_POLL_SECONDS = 5.0
REPORT_SECONDS = 30.0


@dataclass(frozen=True)
class ImportRequest:
    url: str | None
    step: str  # rehearse, switch, back, finish, or none
    passfile: str | None = None
    one_way: bool = False

    @classmethod
    def of(
        cls, url: str | None, steps: Mapping[str, bool], *, passfile: str | None, one_way: bool
    ) -> ImportRequest:
        """From the options of the command line."""
        chosen = [name for name, wanted in steps.items() if wanted]
        if len(chosen) > 1:
            raise SettingsError(
                f"--{chosen[0]} and --{chosen[1]} are separate steps.", hint="Run one at a time."
            )
        if chosen and url is not None:
            raise SettingsError(
                f"--{chosen[0]} takes no URL, because the cluster knows the source.",
                hint=f"Run: bulkhead db.import --{chosen[0]}",
            )
        return cls(url, "".join(chosen), passfile, one_way)

    @property
    def name(self) -> str:
        """The command, as lock and ledger show it."""
        return f"db.import --{self.step}" if self.step else "db.import"


def operate(operation: Operation, connections: Connections, request: ImportRequest) -> None:
    source = None
    if request.url is not None:
        source = parse(request.url)
        source = replace(source, password=password_of(source, request.passfile))
    cluster = ImportCluster(operation.inventory, connections, source.conninfo if source else "")
    state = cluster.inspect()
    run = Import(operation, connections, cluster, state, stage_of(state))
    if source is not None:
        begin(run, source, replicates_back=not request.one_way)
    else:
        steps = {
            "": Import.show,
            "rehearse": switch.rehearse,
            "switch": switch.switch,
            "back": switch.back,
            "finish": finish,
        }
        steps[request.step](run)


def begin(run: Import, source: Source, *, replicates_back: bool) -> None:
    """Copies the source. A second run resumes the copy, and adds new tables."""
    if run.stage not in (ABSENT, COPIED):
        raise RefusedError(f"{run.where} has already been imported.", hint=run.see_progress)
    target = run.cluster.target()
    checks.require(checks.problems(run.facts, target, source, replicates_back=replicates_back))
    checks.require(
        checks.sort_order_problems(run.facts, run.operation.inventory.application.get("collation"))
    )
    old, new = run.source, run.facts["cluster"]
    size = byte_count(sum(size for _, size in old["tables"]))
    run.say(
        f"{source} (PostgreSQL {old['version'] // 10000}, {len(old['tables'])} tables, {size}) will be "
        f"copied to {target.database} in the cluster (PostgreSQL {new['version'] // 10000})."
    )
    run.say("It stays live, and retains WAL for the cluster until the import is finished.")
    for note in checks.notes(run.facts):
        run.say(f"Note: {note}")
    if not run.operation.confirm("Copy it?"):
        return
    with run.operation.locked(run.connections) as actions, run.operation.record(source=str(source)):
        run.cluster.change(actions, "start", way_back=replicates_back)
    progress = follow(run)
    if progress["incomplete"]:
        with run.operation.locked(run.connections) as actions:
            run.complete(actions, progress)
    run.say(f"The cluster has every row of {source}, and replicates its changes.")
    run.at(COPIED).show_next()


def follow(run: Import) -> Mapping[str, Any]:
    """Shows the progress of the copy until it is complete, and returns the final progress."""
    started, reported = time.monotonic(), -REPORT_SECONDS
    initial_bytes: int | None = None
    try:
        while True:
            progress: Mapping[str, Any] = run.cluster.query("progress")
            seconds = time.monotonic() - started
            initial_bytes = progress["done"] if initial_bytes is None else initial_bytes
            complete = progress["ready"] == progress["tables"]
            if complete or seconds - reported >= REPORT_SECONDS:
                estimate = "" if complete else time_left(progress, progress["done"] - initial_bytes, seconds)
                run.say(f"{screen.clock(seconds)}  {copied(progress)}{estimate}")
                run.show_errors(progress)
                reported = seconds
            if complete:
                return progress
            time.sleep(min(PROGRESS_POLL_SECONDS, 1 + seconds))  # between polls
    except KeyboardInterrupt:
        raise CancelledError(
            "Stopped watching (Ctrl-C). The cluster continues copying.", hint=run.see_progress
        ) from None


def time_left(snapshot: Mapping[str, Any], done: int, seconds: float) -> str:
    """Estimates the remaining time from the speed since the first poll."""
    if done <= 0:
        return ""
    return f", about {duration(int((snapshot['bytes'] - snapshot['done']) * seconds / done) + 1)} left"


def finish(run: Import) -> None:
    if not run.facts["cluster"]["copied"]:
        run.show()
    if run.stage == BETWEEN:
        run.show()
        raise RefusedError("First complete the cutover, or roll it back.")
    gone = run.facts["source"] is None and FORWARD in run.facts["cluster"]["subscriptions"]
    if run.stage == SWITCHED:
        run.say(f"The cluster stays live. {run.where} stays read-only, and replication to it stops.")
    else:
        run.say(f"{run.where} stays live. Replication stops, and the cluster keeps its copy.")
    if gone:
        run.say(f"{run.where} does not respond: {run.facts['unreachable']}")
        run.say("  If it still exists, WAL fills its disk until you run there:")
        run.say(f"  SELECT pg_drop_replication_slot('{FORWARD}')")
    if not run.operation.confirm("Finish the import?"):
        return
    with run.operation.locked(run.connections) as actions, run.operation.record():
        run.cluster.change(actions, "finish")
        run.cluster.tidy(actions)
    run.say("Import finished.")
