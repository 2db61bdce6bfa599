"""Restores every lost volume in place, as a step of disaster recovery."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from itertools import chain, zip_longest
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.errors import FailedError, RefusedError
from bulkhead.operations.commands.volume_backups.hosts import Order, VolumeHosts
from bulkhead.operations.commands.volume_backups.restore import describe, order_id, wait_for_restore
from bulkhead.operations.skeleton.moment import moment_of
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.tiers.databases import backups
from bulkhead.status.units import byte_count


def recover_volumes(
    operation: Operation, connections: Connections, actions: Actions, at: datetime | None
) -> None:
    """Restores each volume to its last good snapshot, or to the last good one at or before `at`.

    The caller holds the lock. A volume that has its files is left alone, and no file is ever overwritten, so
    it can be repeated. A dry run only prints the plan.
    """
    cluster = VolumeHosts(operation.inventory, connections, actions)
    if cluster.hosts and not backups.has_place(operation.inventory):
        operation.say("Skipped the volumes: this environment has no backup repository.")
        return
    recover(operation, cluster, at)


def recover(operation: Operation, cluster: VolumeHosts, at: datetime | None) -> None:
    orders = [order for volume in cluster.hosts if (order := _plan(operation, cluster, volume, at))]
    if operation.dry_run:
        return
    damaged: list[str] = []
    # An interrupted restore comes first: its volume may look intact, and the next order replaces its state.
    for batch in (_interrupted(cluster), *_one_per_host(cluster, orders)):
        for order in batch:
            cluster.begin(order)
        for order in batch:
            state = wait_for_restore(operation, cluster, order)
            operation.say(_result(order, state))
            damaged += [f"{order.volume}: {repository}" for repository in state.get("damaged", ())]
    if damaged:
        raise FailedError(
            "The volumes are restored, but these repositories are damaged:\n  " + "\n  ".join(damaged),
            hint=f"Run `{operation.command}` again to continue. Then restore them from another day: "
            "bulkhead volumes.restore VOLUME PATH --to TIME",
        )


def _plan(operation: Operation, cluster: VolumeHosts, volume: str, at: datetime | None) -> Order | None:
    """Prints the volume's line of the plan. Returns None if it has no snapshot."""
    host, backed_up = cluster.hosts[volume], cluster.inspect(volume)
    usable = [pair for pair in backed_up.good if at is None or pair[1].at <= at.timestamp()]
    for store, error in backed_up.errors.items():
        problem = f"{host} cannot read the backups of {volume} in {store}: {error}."
        if not usable:
            raise RefusedError(problem, hint=f"Make {store} reachable, then run: {operation.command}")
        operation.say(problem)
    if not usable:
        oldest = f" before {moment_of(backed_up.good[0][1].at)}" if backed_up.good else ""
        operation.say(f"Skipped {volume}: it has no snapshot{oldest}.")
        return None
    store, snapshot = usable[-1]
    if not backed_up.mounted:
        raise RefusedError(f"{volume} is not mounted on {host}.", hint="Run: bulkhead converge")
    if backed_up.empty and snapshot.size > backed_up.free_bytes:
        raise RefusedError(
            f"{volume} has {byte_count(backed_up.free_bytes)} free on {host}, "
            f"and its snapshot needs {byte_count(snapshot.size)}.",
            hint=f"Enlarge the volume, then run: {operation.command}",
        )
    operation.say(f"{volume} on {host}: snapshot of {describe(snapshot)} in {store}")
    newest = max(chain.from_iterable(backed_up.snapshots.values()), key=lambda other: other.at)
    if at is None and newest.suspect:
        operation.say(f"  The newest one, of {describe(newest)}, lacks most files and is skipped.")
    return Order(order_id(snapshot), volume, "", "", store, (snapshot.id,), in_place=True, only_if_lost=True)


def _interrupted(cluster: VolumeHosts) -> list[Order]:
    """The in-place restores that are still running, or that have moved only some of their files."""
    volume_by_host = {host: volume for volume, host in cluster.hosts.items()}
    states = [cluster.state(volume)["restore"] for volume in volume_by_host.values()]
    orders = [
        Order(**{**state["order"], "snapshots": tuple(state["order"]["snapshots"])})
        for state in states
        if state["active"] or (state.get("merging") and state["phase"] != "done")
    ]
    return [order for order in orders if order.in_place and order.volume in cluster.hosts]


def _one_per_host(cluster: VolumeHosts, orders: Sequence[Order]) -> Iterator[list[Order]]:
    """Batches that can run in parallel, because a host runs one restore at a time."""
    by_host: dict[str, list[Order]] = {}
    for order in orders:
        by_host.setdefault(cluster.hosts[order.volume], []).append(order)
    for batch in zip_longest(*by_host.values()):
        yield [order for order in batch if order is not None]


def _result(order: Order, state: Mapping[str, Any]) -> str:
    if state.get("intact"):
        return (
            f"{order.volume} has most or all of its files, and was not changed. "
            f"To add missing ones, run: bulkhead volumes.restore {order.volume}"
        )
    kept = "".join(f"\n  {path} already existed, and was not changed." for path in state.get("left", ()))
    checked = f", and checked its {state['repositories']} repositories" if state["repositories"] else ""
    return f"Restored {order.volume}{checked}.{kept}"
