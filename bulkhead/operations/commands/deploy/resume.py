"""Reads from the ledger what the last deploy or rollback left: its release, and the hosts' previous ones."""

from collections import Counter
from collections.abc import Mapping, Sequence

from bulkhead.cluster.history import SERVED, Entry, LastRollout, last_rollout
from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.errors import RefusedError
from bulkhead.operations.commands.deploy.plan import DEPLOY, ROLLBACK
from bulkhead.operations.releases.migrations import in_entry


def rollback_targets(
    last: LastRollout | None, operation: str, release: str
) -> Mapping[str, str | None] | None:
    """Returns the hosts' releases from before an unfinished deploy, as rollback targets for the next one: no
    host may roll back to an unfinished release. The target of any other host is its current release."""
    if last is None or not last.open or operation != DEPLOY or (last.served and last.release != release):
        return None
    before = dict.fromkeys(last.before, last.release) if last.operation == ROLLBACK else last.before
    return {host: previous for host, previous in before.items() if previous not in (None, release)}


def after_command(
    last: LastRollout | None, release: str, command: Sequence[str] | None
) -> tuple[Sequence[str], bool]:
    """Returns this deploy's `after` command, and whether an unfinished deploy of the release owes it."""
    if last and last.open and (last.operation, last.release) == (DEPLOY, release):
        return ((), False) if last.finished else (command or (), True)
    return command or (), False


def migrations_since(operations: Sequence[Sequence[Entry]], release: str | None) -> list[str]:
    """Returns the migrations applied since this release was last live; with None, since any release was."""
    return [line for entry in _migrated_since(operations, release) for line in in_entry(entry)]


def restore_point(operations: Sequence[Sequence[Entry]], release: str) -> str:
    """Returns the last time at which the database had no later migration than this release, or ""."""
    points = (entry.get("restore_point") for entry in _migrated_since(operations, release))
    has_served = any(entries[0].get("release") == release for entries in operations)
    return str(next(filter(None, points), "")) if has_served else ""


def _migrated_since(operations: Sequence[Sequence[Entry]], release: str | None) -> list[Entry]:
    migrated: list[Entry] = []
    for entries in operations:
        migrated += [entry for entry in entries if entry["event"] == "migrated"]
        if entries[-1].get("result") in SERVED and entries[0]["operation"] in (DEPLOY, ROLLBACK):
            migrated = migrated if release not in (None, entries[0].get("release")) else []
    return migrated


def unfinished(operations: Sequence[Sequence[Entry]]) -> set[str]:
    """Returns the releases that no deploy has completed."""
    completed: dict[str, bool] = {}
    for entries in operations:
        if entries[0]["operation"] in (DEPLOY, ROLLBACK):
            release = str(entries[0].get("release", ""))
            completed[release] = completed.get(release, False) or entries[-1].get("result") in SERVED
    return {release for release, served in completed.items() if not served}


def to_resume(last: LastRollout | None, command_line: CommandLine = WITHOUT_APP) -> LastRollout:
    if last is None or not last.open:
        reason = (
            f"the last deploy ({last.release}, by {last.by}) completed" if last else "the ledger has none"
        )
        raise RefusedError(
            f"There is no deploy to resume: {reason}.",
            hint=f"To start a new one, run: {command_line('deploy')}",
        )
    if last.rolling_back:
        raise RefusedError(
            f"The deploy of {last.release} failed, and its rollback was interrupted.",
            hint=f"Complete the rollback: {command_line('rollback')}",
        )
    return last


def _last_release_change(operations: Sequence[Sequence[Entry]]) -> LastRollout | None:
    """The last completed deploy or rollback, except those that only gave empty hosts the live release."""
    last: LastRollout | None = None
    for entries in operations:
        rollout = last_rollout([entries])
        if rollout is None or not rollout.served:
            continue
        replaced = set(rollout.before.values()) - {None, rollout.release}
        if last is None or replaced or rollout.release != last.release:
            last = rollout
    return last


def release_before(
    operations: Sequence[Sequence[Entry]],
    previous: Sequence[str | None],
    command_line: CommandLine = WITHOUT_APP,
) -> str:
    """Returns the default target of `bulkhead rollback`, which is the same for all hosts. `previous`: the
    hosts' previous releases, in case the ledger does not have them."""
    last = last_rollout(operations)
    unfinished_last = last is not None and last.open
    if not unfinished_last:
        # A deploy that was rolled back automatically has nothing to undo: use the one before it.
        last = _last_release_change(operations)
    if last is not None and last.operation == ROLLBACK:
        if unfinished_last:
            return last.release
        raise RefusedError(
            f"The last operation was already a rollback: to {last.release}, by {last.by} at {last.at}.",
            hint=pick_release(command_line),
        )
    if unfinished_last and last is not None and set(last.before.values()) == {last.release}:
        return last.release  # it changed only the settings
    before = list(last.before.values()) if last is not None and last.before else list(previous)
    excluded = unfinished(operations) | ({last.release} if last is not None else set())
    candidates = Counter(release for release in before if release and release not in excluded)
    if not candidates:
        raise RefusedError(
            "There is no release to roll back to: no host has run another fully deployed release.",
            hint=pick_release(command_line),
        )
    return candidates.most_common(1)[0][0]


def pick_release(command_line: CommandLine) -> str:
    return (
        f"Pick a release from `{command_line('releases')}`, then run: {command_line('rollback', 'RELEASE')}"
    )
