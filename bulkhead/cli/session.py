"""Connects a command to the cluster. The imports wait until then, so that `--help` starts quickly."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

lazy from bulkhead.cluster.connections import Connections, cluster
lazy from bulkhead.config.inventory import Inventory, Select
lazy from bulkhead.operations.skeleton.operation import Operation


@contextmanager
def connected(command: str = "", *, select: Select | None = None) -> Iterator[tuple[Inventory, Connections]]:
    with cluster(select) as (inventory, connections):
        for name in inventory.with_own_database if command.startswith("db.") else ():
            print(
                f"WARNING: {name} has its own DATABASE_URL. Bulkhead does not protect that database, and "
                "this command acts on the cluster's.",
                file=sys.stderr,
            )
        yield inventory, connections


@contextmanager
def session(
    name: str, yes: bool, dry_run: bool, kind: str = "", *, select: Select | None = None
) -> Iterator[tuple[Operation, Connections]]:
    """Yields the first two arguments of an operation's function."""
    with connected(name, select=select) as (inventory, connections):
        yield Operation(inventory, name, yes, dry_run, kind), connections
