"""`bulkhead volumes.restore VOLUME [PATH] --to TIME`: restores files from a volume's backups."""

import math
import posixpath
import re
import shlex
import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import chain
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.cluster.ssh_settings import ssh_command
from bulkhead.errors import CancelledError, FailedError, RefusedError, SettingsError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.commands.volume_backups.hosts import (
    POLL_SECONDS,
    PROGRAM,
    Order,
    Snapshot,
    VolumeHosts,
    VolumeSnapshots,
    require,
)
from bulkhead.operations.skeleton.moment import Moment, moment_of, parse
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen

PHASES = {
    "restoring": "copying the files",
    "references": "restoring the branches and tags",
    "checking": "checking the repositories",
    "placing": "moving the files into place",
}


@dataclass(frozen=True)
class RestoreRequest:
    volume: str
    path: str = ""  # in the volume; empty: all of it
    to: str | None = None  # None: the last good backup
    into: str = ""


@dataclass(frozen=True)
class Choice:
    """A database restored to a point in time needs every file that existed then. The first backup after that
    time has them, except for files deleted in between, which are in the previous backup."""

    store: str
    later: Snapshot | None
    earlier: Snapshot | None

    @property
    def snapshots(self) -> tuple[Snapshot, ...]:
        return tuple(snapshot for snapshot in (self.later, self.earlier) if snapshot is not None)


def operate(operation: Operation, connections: Connections, request: RestoreRequest) -> None:
    with operation.locked(connections) as actions:
        cluster = VolumeHosts(operation.inventory, connections, actions)
        order = begin(operation, cluster, request)
    if order is not None:
        follow(operation, VolumeHosts(operation.inventory, connections, Actions(connections, None)), order)


def choose(available: VolumeSnapshots, moment: float) -> Choice:
    """Prefers a store with a good backup, then one with a backup after that time."""
    choices = [
        Choice(
            store,
            later=next((snapshot for snapshot in snapshots if snapshot.at >= moment), None),
            earlier=next((snapshot for snapshot in reversed(snapshots) if snapshot.at < moment), None),
        )
        for store, snapshots in available.snapshots.items()
        if snapshots
    ]
    if not choices:
        raise RefusedError(
            "; ".join(f"{store}: {error}" for store, error in available.errors.items())
            or "There is no backup yet.",
            hint="bulkhead status",
        )
    return max(
        choices,
        key=lambda choice: (
            any(not snapshot.suspect for snapshot in choice.snapshots),
            choice.later is not None,
            choice.earlier is not None,
        ),
    )


def choose_last_good(available: VolumeSnapshots) -> Choice:
    if not available.good:
        return choose(available, math.inf)
    store, snapshot = available.good[-1]
    return Choice(store, later=None, earlier=snapshot)


def path_in_volume(typed: str) -> str:
    path = posixpath.normpath(typed).strip("/") if typed else ""
    if path in (".", ""):
        return ""
    if path.split("/")[0] == "..":
        raise SettingsError(f"{typed!r} is outside the volume.", hint="Example: repositories/17")
    return path


def begin(operation: Operation, cluster: VolumeHosts, request: RestoreRequest) -> Order | None:
    host = require(cluster, request.volume)
    path = path_in_volume(request.path)
    if request.into and not request.into.startswith("/"):
        raise SettingsError(f"--into must be an absolute path on {host}, such as /var/tmp/restored.")
    now = datetime.now(UTC).astimezone()
    moment = parse(request.to, now) if request.to else Moment(now.astimezone(UTC))
    backups = cluster.inspect(request.volume)
    if not backups.mounted:
        raise RefusedError(f"{request.volume} is not mounted on {host}.", hint="bulkhead status")
    choice = choose(backups, moment.at.timestamp()) if request.to else choose_last_good(backups)
    order = _order(request, path, choice, backups, cluster.state(request.volume)["restore"])
    size = max(snapshot.size for snapshot in choice.snapshots)
    if not path and size > backups.free_bytes and not request.into:
        raise RefusedError(
            f"{request.volume} has {byte_count(backups.free_bytes)} free, but the backup needs "
            f"{byte_count(size)}.",
            hint="Restore one directory, or into another file system of that host: --into DIRECTORY",
        )
    for line in lines(request.volume, order, host, moment, choice, backups):
        operation.say(line)
    if not operation.confirm("Restore?", answer=request.volume if order.in_place else "yes"):
        return None
    with operation.record(volume=request.volume, path=path):
        cluster.begin(order)
    return order


def _order(
    request: RestoreRequest, path: str, choice: Choice, backups: VolumeSnapshots, last: Mapping[str, Any]
) -> Order:
    """Returns the same order for a repeated command, so that it resumes."""
    id = order_id(choice.snapshots[0], path)
    before = last.get("order") or {}
    # After an interruption in the last phase, the volume is no longer empty.
    is_interrupted = before.get("id") == id and before.get("in_place") and last.get("phase") != "done"
    return Order(
        id=id,
        volume=request.volume,
        path=path,
        into=request.into,
        store=choice.store,
        snapshots=tuple(snapshot.id for snapshot in choice.snapshots),
        in_place=not path and not request.into and bool(backups.empty or is_interrupted),
    )


def order_id(snapshot: Snapshot, path: str = "") -> str:
    of_path = f"-{zlib.crc32(path.encode()):08x}" if path else ""
    return f"{datetime.fromtimestamp(snapshot.at, UTC):%Y%m%d-%H%M%S}{of_path}"


def describe(snapshot: Snapshot) -> str:
    files = "1 file" if snapshot.files == 1 else f"{snapshot.files:,} files"
    return f"{moment_of(snapshot.at)} ({files}, {byte_count(snapshot.size)})"


def _warnings(choice: Choice, backups: VolumeSnapshots) -> Iterator[str]:
    """Names the suspect backups that the choice uses or skips."""
    newest = max(chain.from_iterable(backups.snapshots.values()), key=lambda snapshot: snapshot.at)
    good = [snapshot for _, snapshot in backups.good if snapshot.at <= choice.snapshots[0].at]
    if good and all(snapshot.suspect for snapshot in choice.snapshots):
        yield f"  warning     most files were lost by then. The last good backup is of {describe(good[-1])}"
    elif newest.suspect and not choice.later:
        yield f"  skipped     the newest backup, {describe(newest)}, which lacks most files. --to selects it"


def lines(
    volume: str, order: Order, host: str, moment: Moment, choice: Choice, available: VolumeSnapshots
) -> Sequence[str]:
    subject = f"{order.path} of {volume}" if order.path else volume
    plan_lines = [f"Restore {subject} as it was at {moment}"]
    if moment.assumed:
        plan_lines.append(f"  --to has no time zone, so this machine's is used: {moment.assumed}")
    if choice.later:
        plan_lines.append(f"  files       from the first backup after that, {describe(choice.later)}")
    if choice.earlier:
        prefix = "deleted     files that this backup lacks, from" if choice.later else "files       from"
        plan_lines.append(f"  {prefix} the last backup before, {describe(choice.earlier)}")
    if not choice.later:
        plan_lines.append("              there is no later backup, so newer files are missing")
    plan_lines += _warnings(choice, available)
    if order.in_place:
        plan_lines.append(f"  target      {available.path} on {host}, which has no files")
    elif order.into:
        plan_lines.append(f"  target      {order.into} on {host}")
    else:
        plan_lines.append(
            f"  target      {directory_of(order, available.path)} on {host}, beside the live data"
        )
    return plan_lines


def directory_of(order: Order, path: str) -> str:
    return order.into or f"{path}/.restored/{order.id}"


def wait_for_restore(operation: Operation, cluster: VolumeHosts, order: Order) -> Mapping[str, Any]:
    """Returns the restore's final state. Raises FailedError if it did not finish."""
    host = cluster.hosts[order.volume]
    steps = screen.Steps(1)
    steps.step(f"restore {order.path or order.volume}", host=host)
    state: Mapping[str, Any] = {}
    reported = ""

    def has_finished() -> bool:
        nonlocal state, reported
        state = cluster.state(order.volume)["restore"]
        phase = PHASES.get(state.get("phase", ""), "")
        if phase and phase != reported:
            steps.note(phase)
            reported = phase
        return not state["active"]

    try:
        poll_until(has_finished, seconds=math.inf, poll_seconds=POLL_SECONDS)
    except KeyboardInterrupt:
        raise CancelledError(
            f"Stopped (Ctrl-C). {host} continues the restore.", hint=f"Follow it: {operation.command}"
        ) from None
    if state["phase"] != "done":
        reason = state.get("error") or "it was interrupted"
        raise FailedError(
            f"The restore on {host} failed: {reason}.", hint=f"Continue it: {operation.command}"
        )
    return state


def follow(operation: Operation, cluster: VolumeHosts, order: Order) -> None:
    """Waits for the restore to finish, and prints what to run next."""
    state = wait_for_restore(operation, cluster, order)
    for line in result(operation, cluster, order, state):
        operation.say(line)
    if damaged := state["damaged_count"]:
        listed = "".join(f"\n  {repository}" for repository in state["damaged"])
        raise FailedError(
            f"{damaged} of {state['repositories']} repositories are damaged:{listed}",
            hint="Restore them from another day: bulkhead volumes.restore VOLUME PATH --to TIME",
        )


def result(
    operation: Operation, cluster: VolumeHosts, order: Order, state: Mapping[str, Any]
) -> Sequence[str]:
    ssh = ssh_command(operation.inventory.host(cluster.hosts[order.volume]))
    intact = state["repositories"] - state["damaged_count"]
    checked = f" {intact} repositories in it are intact." if state["repositories"] else ""
    report = [f"Restored {order.path or order.volume}.{checked}"]
    if order.in_place:
        skipped = state.get("left") or []
        return [*report, *(f"{path} already existed, and was not changed." for path in skipped)]
    directory = shlex.quote(re.sub(r"[^\w/.-]", r"\\\g<0>", state["directory"]))  # for two shells
    report += ["Inspect it:", f"  {ssh} sudo ls -l {directory}"]
    if not order.into:
        label = "Replace the live one with it:" if order.path else "Add the files that the volume lacks:"
        report += [label, f"  {ssh} sudo {PROGRAM} place"]
    return [*report, "Delete it:", f"  {ssh} sudo rm -r {directory}"]
