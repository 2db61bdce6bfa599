"""`bulkhead volumes.backup` and `volumes.drill`: run the scheduled jobs now, and wait for the result."""

import math
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.volume_backups import Volume, lost_files_hint, volume_of
from bulkhead.errors import CancelledError, FailedError, RefusedError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.volume_backups.hosts import (
    POLL_SECONDS,
    VolumeHosts,
    require,
)
from bulkhead.operations.commands.volume_backups.restore import describe
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count, duration

Times = Mapping[str, float | None]


def back_up(
    operation: Operation, connections: Connections, volume: str | None, *, accept_deletions: bool = False
) -> None:
    if accept_deletions and volume is None:
        raise SettingsError(
            "--accept-deletions needs a volume.",
            hint="Run: bulkhead volumes.backup VOLUME --accept-deletions",
        )
    _operate(operation, connections, volume, partial(run_backup, accept_deletions=accept_deletions))


def drill(operation: Operation, connections: Connections, volume: str | None) -> None:
    _operate(operation, connections, volume, run_drill)


def _operate(
    operation: Operation,
    connections: Connections,
    volume: str | None,
    run: Callable[[Operation, VolumeHosts, Sequence[str]], Callable[[VolumeHosts], None] | None],
) -> None:
    # Only the start needs the lock: a backup may take hours, and changes nothing.
    with operation.locked(connections) as actions:
        cluster = VolumeHosts(operation.inventory, connections, actions)
        if volume is not None:
            require(cluster, volume)
        elif not cluster.hosts:
            raise RefusedError("The inventory has no volumes to back up.")
        follow = run(operation, cluster, [volume] if volume else list(cluster.hosts))
    if follow is not None:
        follow(VolumeHosts(operation.inventory, connections, Actions(connections, None)))


def run_backup(
    operation: Operation, cluster: VolumeHosts, volumes: Sequence[str], *, accept_deletions: bool = False
) -> Callable[[VolumeHosts], None] | None:
    """Starts the backups. Returns a function that waits for them, or None in a dry run."""
    before = {volume: _last_attempts(_volume(cluster, volume)) for volume in volumes}
    for volume in volumes:
        operation.say(f"{cluster.hosts[volume]} takes an incremental backup of {volume}.")
        if accept_deletions:
            _plan_acceptance(operation, cluster, volume)
    if not operation.confirm("Back up?", answer=volumes[0] if accept_deletions else "yes"):
        return None
    with operation.record(volumes=list(volumes)):
        for volume in volumes:
            cluster.start(volume, f"{'accept' if accept_deletions else 'now'}-{volume}")

    def follow(unlocked: VolumeHosts) -> None:
        for volume in volumes:
            _follow_backup(operation, unlocked, volume, before[volume])

    return follow


def _plan_acceptance(operation: Operation, cluster: VolumeHosts, volume: str) -> None:
    if good := cluster.inspect(volume).good:
        operation.say(f"The new backup replaces the last good one, of {describe(good[-1][1])}.")
        operation.say("Restores then use the new one, and the old one expires after the retention period.")


def _follow_backup(operation: Operation, cluster: VolumeHosts, volume: str, before: Times) -> None:
    state = _volume(cluster, volume)

    def has_finished() -> bool:
        nonlocal state
        state = _volume(cluster, volume)
        attempts = _last_attempts(state)
        return (
            bool(attempts)
            and not state.running
            and all(attempts[name] != before.get(name) for name in attempts)
        )

    _wait(has_finished, "The backup continues.")
    for store in state.stores:
        if store.lacks_files:
            raise FailedError(
                f"{store.suspect}. {store.name} keeps the old backups of {volume}.",
                hint=lost_files_hint(volume),
            )
        if store.error:
            raise FailedError(
                f"The backup of {volume} to {store.name} failed: {store.error}.", hint="bulkhead status"
            )
        operation.say(f"{store.name} has the backup of {volume} ({byte_count(store.bytes)}).")


def run_drill(
    operation: Operation, cluster: VolumeHosts, volumes: Sequence[str]
) -> Callable[[VolumeHosts], None] | None:
    """Starts the drills of all volumes that these hosts have."""
    hosts = {cluster.hosts[volume]: volume for volume in volumes}
    affected = [volume for volume, host in cluster.hosts.items() if host in hosts]
    before = {volume: _last_drill(_volume(cluster, volume)) for volume in affected}
    for host in hosts:
        names = [volume for volume in affected if cluster.hosts[volume] == host]
        operation.say(f"{host} restores a sample of {' and '.join(names)}, checks it, and deletes it.")
    if not operation.confirm("Start the drill?"):
        return None
    with operation.record(volumes=affected):
        for volume in hosts.values():
            cluster.start(volume, "drill")

    def follow(unlocked: VolumeHosts) -> None:
        for volume in affected:
            _follow_drill(operation, unlocked, volume, before[volume])

    return follow


def _follow_drill(operation: Operation, cluster: VolumeHosts, volume: str, before: float | None) -> None:
    _wait(lambda: _last_drill(_volume(cluster, volume)) != before, "The drill continues.")
    state = _volume(cluster, volume)
    if state.failed:
        raise FailedError(f"The drill of {volume} failed: {state.failed.error}.", hint="bulkhead status")
    assert state.verified is not None
    operation.say(
        f"{volume}: restored and verified {state.verified.repositories} repositories "
        f"({byte_count(state.verified.bytes)}) in {duration(round(state.verified.seconds))}."
    )


def _wait(has_finished: Callable[[], bool], note: str) -> None:
    try:
        poll_until(has_finished, seconds=math.inf, poll_seconds=POLL_SECONDS)
    except KeyboardInterrupt:
        raise CancelledError(f"Stopped (Ctrl-C). {note}", hint="Follow it: bulkhead status") from None


def _volume(cluster: VolumeHosts, volume: str) -> Volume:
    volumes: Mapping[str, Any] = cluster.state(volume)["volumes"]
    return volume_of(volume, volumes.get(volume, {}))


def _last_attempts(state: Volume) -> Times:
    return {store.name: store.tried for store in state.stores}


def _last_drill(state: Volume) -> float | None:
    """When the last drill finished."""
    return max((drill.at for drill in (state.verified, state.failed) if drill), default=None)
