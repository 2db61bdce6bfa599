"""`bulkhead repos.move`, `volumes.evacuate` and `volumes.confirm`: move repositories between volumes."""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from bulkhead.cluster.connections import Connections
from bulkhead.config.problem import listed
from bulkhead.errors import CancelledError, FailedError, HostError, RefusedError, SettingsError
from bulkhead.operations.commands.storage.cluster import (
    PARALLEL,
    Outcome,
    Repository,
    StorageCluster,
)
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen

# One call moves a batch, and reports only when the batch is complete.
BATCH_COUNT = 40
BATCH_BYTES = 2 * 10**9
# An evacuation stops when this many repositories could not be moved.
MOST_FAILURES = 5


def batches(repositories: Iterable[Repository]) -> list[list[Repository]]:
    """Groups small repositories, in order. Batches are limited in size, because a large one would run for
    hours without reporting progress."""
    groups: list[list[Repository]] = []
    size = 0
    for repository in repositories:
        if not groups or len(groups[-1]) >= BATCH_COUNT or size + repository.size_bytes > BATCH_BYTES:
            groups.append([])
            size = 0
        groups[-1].append(repository)
        size += repository.size_bytes
    return groups


def left(done: int, total: int, seconds: float) -> str:
    """The estimated time left, for a progress line."""
    if done <= 0 or done >= total:
        return ""
    return f", about {screen.clock(seconds * (total - done) / done).strip()} left"


# --- repos.move ---------------------------------------------------------------------------------------------


def move(operation: Operation, connections: Connections, name: str, target: str) -> None:
    with operation.locked(connections) as actions:
        run_move(operation, StorageCluster(operation.inventory, connections, actions), name, target)


def run_move(operation: Operation, cluster: StorageCluster, name: str, target: str) -> None:
    _require(cluster, target, "active")
    (repository,), moves = cluster.inspect(name)
    source = repository.volume
    if not source:
        raise RefusedError(f"{name} is on no volume: it was created before there were any.")
    if source == target:
        operation.has_nothing_to_do(f"{name} is already on {target}. Nothing to do.")
        return
    unconfirmed = next((move for move in moves if move.name == name and move.state == "switched"), None)
    if unconfirmed is not None:
        raise RefusedError(
            f"{unconfirmed.source} still has the old copy of {name} from its last move.",
            hint=f"Remove the old copies there: bulkhead volumes.confirm {unconfirmed.source}",
        )
    operation.say(f"{name} moves from {source} to {target} ({byte_count(repository.size_bytes)}):")
    operation.say("  it is copied while in use, then pushes are blocked while the last changes are copied")
    operation.say(f"  the old copy stays on {source} until you run: bulkhead volumes.confirm {source}")
    if not operation.confirm("Move it?"):
        return
    steps = screen.Steps(1)
    again = f"Try again: {operation.command}"
    with operation.record() as record:
        steps.step(f"{name}: {source} -> {target}")
        with _interrupted(again):
            (outcome,) = cluster.move([name], target)
        if not outcome.ok:
            raise FailedError(
                f"{name} was not moved: {outcome.message}. It is still on {source}.", hint=again
            )
        record("moved", repository=name, frozen_milliseconds=outcome.frozen_milliseconds)
        steps.note(f"pushes were blocked for {outcome.frozen_milliseconds} ms")
        _require_moved(cluster, [name], source)
    operation.say(f"{name} is on {target}. Remove the old copy: bulkhead volumes.confirm {source}")


# --- volumes.evacuate ---------------------------------------------------------------------------------------


def evacuate(operation: Operation, connections: Connections, volume: str) -> None:
    with operation.locked(connections) as actions:
        run_evacuate(operation, StorageCluster(operation.inventory, connections, actions), volume)


def run_evacuate(operation: Operation, cluster: StorageCluster, volume: str) -> None:
    """Moves every repository off the volume. After an interruption, it moves those that are still there."""
    _require(cluster, volume)
    others = _destinations(operation, cluster, volume)
    repositories = _movable_repositories(cluster, volume)
    if not repositories:
        operation.has_nothing_to_do(f"No repository is on {volume}. Nothing to do.")
        return
    total = sum(repository.size_bytes for repository in repositories)
    operation.say(
        f"{len(repositories)} repositories ({byte_count(total)}) move from {volume} to {listed(others)}, "
        f"{PARALLEL} at a time, each to the volume with the most free space."
    )
    operation.say(
        "Pushes to each are blocked while its last changes are copied. Old copies stay until you run:"
    )
    operation.say(f"  bulkhead volumes.confirm {volume}")
    if not operation.confirm("Move them?", answer=volume):
        return
    failed = _move_all(operation, cluster, repositories)
    if failed:
        raise FailedError(
            f"{len(failed)} of {len(repositories)} repositories are still on {volume}:{_lines(failed)}",
            hint=f"Fix the cause, then move the rest: {operation.command}",
        )
    operation.say(f"No repository is on {volume}. Remove the old copies: bulkhead volumes.confirm {volume}")


def _destinations(operation: Operation, cluster: StorageCluster, volume: str) -> list[str]:
    """Raises RefusedError if there is none, or if the volume still gets new repositories."""
    others = [name for name, state in cluster.volumes.items() if state == "active" and name != volume]
    if not others:
        raise RefusedError(f"There is no other active volume to move to ({operation.inventory.sources}).")
    if cluster.volumes[volume] == "active":
        raise RefusedError(
            f"Volume {volume} is active, so it would get new repositories during the evacuation.",
            hint=f"Set its state to read_only in volumes, converge, then: {operation.command}",
        )
    return others


def _movable_repositories(cluster: StorageCluster, volume: str) -> list[Repository]:
    """Raises RefusedError if an earlier move to this volume is not confirmed."""
    repositories, moves = cluster.inspect(volume=volume)
    sources = {move.name: move.source for move in moves if move.state == "switched"}
    unconfirmed = [repository for repository in repositories if repository.name in sources]
    if unconfirmed:
        old_volumes = sorted({sources[repository.name] for repository in unconfirmed})
        raise RefusedError(
            f"{len(unconfirmed)} repositories were moved to {volume}, and their old copies are still on "
            f"{listed(old_volumes)}.",
            hint="Remove the old copies first: "
            + "; ".join(f"bulkhead volumes.confirm {name}" for name in old_volumes),
        )
    return repositories


def _move_all(operation: Operation, cluster: StorageCluster, repositories: list[Repository]) -> list[Outcome]:
    """Returns the outcomes of the failed moves."""
    again = (
        "Moved repositories stay on their new volumes, and each has one copy in use. "
        f"Continue: {operation.command}"
    )
    groups = batches(repositories)
    # The constant is the fixed cost of a move, expressed in bytes. Without it, the estimates are wrong.
    weight = {repository.name: repository.size_bytes + 1_000_000 for repository in repositories}
    total, done = sum(weight.values()), 0
    steps = screen.Steps(len(groups))
    failed: list[Outcome] = []
    started = time.monotonic()
    with operation.record(repositories=len(repositories)) as record:
        for number, group in enumerate(groups, start=1):
            names = [repository.name for repository in group]
            size = sum(repository.size_bytes for repository in group)
            steps.step(f"{len(names)} repositories, {byte_count(size)}")
            with _interrupted(again):
                outcomes = cluster.move(names, "")
            moved = [outcome for outcome in outcomes if outcome.ok]
            unmoved = [outcome for outcome in outcomes if not outcome.ok]
            failed += unmoved
            for outcome in unmoved:
                steps.note(f"{outcome.name} was not moved: {outcome.message}")
            record("moved", count=len(moved), failed=[outcome.name for outcome in unmoved])
            done += sum(weight[name] for name in names)
            frozen = max((outcome.frozen_milliseconds for outcome in moved), default=0)
            estimate = left(done, total, time.monotonic() - started)
            steps.note(f"{len(moved)} moved, each frozen for at most {frozen} ms{estimate}")
            if len(failed) >= MOST_FAILURES and number < len(groups):
                raise FailedError(
                    f"{len(failed)} repositories could not be moved, the last one {failed[-1].name}: "
                    f"{failed[-1].message}. The evacuation stopped.",
                    hint=again,
                )
        failed_names = {outcome.name for outcome in failed}
        moved_names = [repository.name for repository in repositories if repository.name not in failed_names]
        _require_moved(cluster, moved_names, repositories[0].volume)
    return failed


# --- volumes.confirm ----------------------------------------------------------------------------------------


def confirm(operation: Operation, connections: Connections, volume: str) -> None:
    with operation.locked(connections) as actions:
        run_confirm(operation, StorageCluster(operation.inventory, connections, actions), volume)


def run_confirm(operation: Operation, cluster: StorageCluster, volume: str) -> None:
    """Removes the old copies that moves have left on the volume."""
    _require(cluster, volume)
    _, moves = cluster.inspect(volume=volume)
    copies = [move for move in moves if move.source == volume and move.state == "switched"]
    if not copies:
        operation.has_nothing_to_do(f"{volume} has no old copies. Nothing to do.")
        return
    size = byte_count(sum(copy.size_bytes for copy in copies))
    operation.say(
        f"{len(copies)} old copies on {volume} will be deleted permanently ({size}), "
        "each after its active copy has been verified."
    )
    operation.say("Clones that still read an old copy will fail.")
    if not operation.confirm("Remove them?", answer=volume):
        return
    steps = screen.Steps(1)
    with operation.record(copies=len(copies)) as record:
        steps.step(f"remove {len(copies)} old copies")
        with _interrupted(f"Try again: {operation.command}"):
            outcomes = cluster.confirm(volume)
        failed = [outcome for outcome in outcomes if not outcome.ok]
        record("removed", count=len(outcomes) - len(failed), failed=[outcome.name for outcome in failed])
        if failed:
            raise FailedError(
                f"{len(failed)} old copies on {volume} were not removed:{_lines(failed)}",
                hint=f"Fix the cause, then: {operation.command}",
            )
    operation.say(f"{volume} has no old copies any more.")


# --- common to all three ------------------------------------------------------------------------------------


def _lines(outcomes: Iterable[Outcome]) -> str:
    return "".join(f"\n  {outcome.name}: {outcome.message}" for outcome in outcomes)


@contextmanager
def _interrupted(again: str) -> Iterator[None]:
    """Adds the next command to any error that interrupts the storage command."""
    try:
        yield
    except KeyboardInterrupt:
        raise CancelledError(
            "Stopped (Ctrl-C). The current move may still complete. No repository has two writable copies.",
            hint=again,
        ) from None
    except (HostError, RefusedError) as error:  # a refusal would imply that nothing was changed
        raise FailedError(error.message, hint=again) from None


def _require_moved(cluster: StorageCluster, names: Sequence[str], source: str) -> None:
    hint = "See the volumes: bulkhead volumes"
    with _interrupted(hint):
        repositories, _ = cluster.inspect(volume=source)
    remaining = [repository.name for repository in repositories if repository.name in set(names)]
    if remaining:
        raise FailedError(
            f"{listed(remaining)} should have left {source}, but the application still lists them there.",
            hint=hint,
        )


def _require(cluster: StorageCluster, volume: str, state: str = "") -> None:
    """Raises an Error unless the volume exists and has the state."""
    current = cluster.volumes.get(volume)
    if current is None:
        raise SettingsError(
            f"{volume} is not a volume of this inventory.", hint=f"Its volumes: {listed(cluster.volumes)}."
        )
    if current == "retired":
        raise RefusedError(f"Volume {volume} is retired: no host mounts it.")
    if state and current != state:
        raise RefusedError(f"Volume {volume} is {current}; it must be {state}.")
