"""`bulkhead db.backup`: backs up the databases now, to all repositories."""

import math
import time
from collections.abc import Callable, Mapping
from functools import partial

from bulkhead.cluster import backups
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.waiting import retry_until
from bulkhead.config.inventory import Inventory
from bulkhead.errors import CancelledError, FailedError, RefusedError, UnreachableError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.operations.tiers.databases.members import STATUS, Members, cluster_of, require
from bulkhead.status.units import byte_count, duration
from bulkhead.terminal.screen import clock

START = "systemctl start --no-block postgres-backup@{kind}.service"
JOBS = "systemctl list-jobs --no-legend postgres-backup@full.service postgres-backup@incr.service"
START_SECONDS = 30.0
POLL_SECONDS = 5.0
PROGRESS_SECONDS = 30
# A primary that is busy with the backup may miss some polls.
NO_PRIMARY_SECONDS = 60.0

Labels = Mapping[str, str]  # the last backup in each repository


def operate(operation: Operation, connections: Connections, *, is_full: bool = False) -> None:
    require(operation.inventory, None)
    # Only the start needs the lock: a backup may take hours, and changes nothing.
    with operation.locked(connections) as actions:
        members = Members(operation.inventory, connections, actions)
        before = begin(operation, members, "full" if is_full else "incr")
    if before is not None:
        follow(operation, members, before, partial(_pending_backups, operation.inventory, connections))


def _pending_backups(inventory: Inventory, connections: Connections, host: str) -> str | None:
    """systemd's jobs for the backups that were requested on a host. None if it is unreachable."""
    try:  # a repository may be a bucket
        return (
            connections.run(inventory.host(host), JOBS).stdout.strip() if host in inventory.everyone else ""
        )
    except UnreachableError:
        return None


def begin(operation: Operation, members: Members, kind: str) -> Labels | None:
    """Starts a backup. Returns the labels of the previous backups, or None in a dry run."""
    primary, repositories = _primary_and_repositories(members)
    if not repositories:
        raise RefusedError(
            "Backups are disabled, or the first one has not started yet.",
            hint=f"{STATUS}\n  See docs/backups.md.",
        )
    if running := [repository.name for repository in repositories if repository.running]:
        raise RefusedError(f"A backup to {running[0]} is already running.", hint="Follow it: bulkhead status")
    level = "a full" if kind == "full" else "an incremental"
    operation.say(
        f"{primary} takes {level} backup to {' and '.join(repository.name for repository in repositories)}."
    )
    if not operation.confirm("Back up?"):
        return None
    with operation.record(host=primary):
        members.work(primary, START.format(kind=kind), START_SECONDS)
    return _labels(repositories)


def follow(
    operation: Operation,
    members: Members,
    before: Labels,
    pending: Callable[[str], str | None] = lambda _: "",
) -> None:
    """Waits for the backup to finish."""
    started = reported = time.monotonic()
    repositories: tuple[backups.Repository, ...] = ()
    first_primary = ""

    def has_finished() -> bool:
        nonlocal repositories, reported, first_primary
        if time.monotonic() - reported >= PROGRESS_SECONDS:
            reported = time.monotonic()
            operation.say(f"{clock(reported - started)}  backup in progress")
        # A new label is not enough: after a failover, the primary has yet to read the old ones.
        is_idle = bool(first_primary) and pending(first_primary) == ""
        primary, repositories = retry_until(
            lambda: _primary_and_repositories(members), seconds=NO_PRIMARY_SECONDS, poll_seconds=POLL_SECONDS
        )
        first_primary = first_primary or primary
        if primary != first_primary:
            raise FailedError(
                f"{primary} took over from {first_primary} during the backup.",
                hint="Take another one: bulkhead db.backup",
            )
        labels = _labels(repositories)
        return (
            is_idle
            and bool(repositories)
            and all(
                repository.error
                or (not repository.running and labels[repository.name] != before.get(repository.name))
                for repository in repositories
            )
        )

    try:
        poll_until(has_finished, seconds=math.inf, poll_seconds=POLL_SECONDS)
    except KeyboardInterrupt:
        raise CancelledError(
            "Stopped (Ctrl-C). The backup continues.", hint="Follow it: bulkhead status"
        ) from None
    except RefusedError as error:
        raise FailedError(f"{error.message} The backup's result is unknown.", hint=error.hint) from None
    succeeded = [repository for repository in repositories if not repository.error]
    for failed in (repository for repository in repositories if repository.error):
        if not (succeeded and pending(failed.name) is None):
            raise FailedError(f"The backup to {failed.name} failed: {failed.error}.", hint=STATUS)
        operation.say(f"Left out the repository on {failed.name}, which is unreachable.")
    for repository in succeeded:
        last = repository.backups[-1]
        operation.say(
            f"{repository.name} has backup {last.label} ({byte_count(last.repository_bytes)}) "
            f"after {duration(round(time.monotonic() - started))}."
        )


def _primary_and_repositories(members: Members) -> tuple[str, tuple[backups.Repository, ...]]:
    nodes = members.inspect()
    primary = cluster_of(nodes, members).leader
    assert primary is not None
    report = nodes[primary.name].backups
    return primary.name, report.repositories if report else ()


def _labels(repositories: tuple[backups.Repository, ...]) -> dict[str, str]:
    return {
        repository.name: repository.backups[-1].label if repository.backups else ""
        for repository in repositories
    }
