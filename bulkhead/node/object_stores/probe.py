"""What `bulkhead status` and the metrics read on a host of the object store."""

from __future__ import annotations

from typing import Any

from bulkhead.node.object_stores.garage import ALONE, Garage, is_full
from bulkhead.node.probing import LIMIT, Settings

BACKLOG_BLOCKS = 50  # every upload queues a few
_PERSISTENT_ERRORS = 10  # in a row, which takes over a minute


def object_store(_settings: Settings) -> dict[str, Any]:
    return state_of(Garage(LIMIT.seconds))


def state_of(garage: Garage) -> dict[str, Any]:
    """Only what this member knows, so that a dead one causes no delay."""
    peers = garage.peers()
    workers = garage.on_node("ListWorkers", {"busyOnly": True})
    has_backlog = any(
        worker["name"].startswith("Block resync") and (worker.get("queueLength") or 0) > BACKLOG_BLOCKS
        for worker in workers
    )
    errors = garage.on_node("ListBlockErrors")
    return {
        "members": {peer.name: peer.is_up for peer in peers},
        "has_quorum": bool(peers) and garage.has_quorum(),
        "is_full": is_full(
            [peer.free_bytes if peer.is_up else None for peer in peers], garage.reserved_bytes
        ),
        "is_syncing": has_backlog or garage.is_changing_layout(),
        # A first attempt also fails for an upload that was interrupted.
        "missing_blocks": sum(error["refcount"] > 0 and error["errorCount"] > 2 for error in errors),
        "free_bytes": next((peer.free_bytes for peer in peers if peer.name == garage.name), None),
        "is_alone": ALONE.exists(),
        "worker_errors": _worker_errors(workers) if all(peer.is_up for peer in peers) else {},
    }


def _worker_errors(workers: list[dict[str, Any]]) -> dict[str, str]:
    """A missing member is no error of the worker, which retries up to a minute after its return."""
    errors = {
        worker["name"]: " ".join(worker["lastError"]["message"].split())
        for worker in workers
        if worker["consecutiveErrors"] >= _PERSISTENT_ERRORS
    }
    return {name: error[:200] for name, error in errors.items() if "Not connected" not in error}
