"""Connects a command to the cluster. The imports wait until then, so that `--help` starts quickly."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from bulkhead.cluster.connections import Connections
    from bulkhead.config.inventory import Inventory
    from bulkhead.operations.skeleton.operation import Operation


def connected() -> AbstractContextManager[tuple[Inventory, Connections]]:
    from bulkhead.cluster.connections import cluster

    return cluster()


@contextmanager
def session(name: str, yes: bool, dry_run: bool, kind: str = "") -> Iterator[tuple[Operation, Connections]]:
    """Yields the first two arguments of an operation's function."""
    from bulkhead.operations.skeleton.operation import Operation

    with connected() as (inventory, connections):
        yield Operation(inventory, name, yes, dry_run, kind), connections
