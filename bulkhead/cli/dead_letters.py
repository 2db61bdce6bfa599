"""Commands for the messages that no worker could process."""

from typing import Any

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import connected, session
from bulkhead.terminal.tasks import operation

SELECTION = {
    "id": "Only these IDs or ID prefixes, comma-separated.",
    "task": "Only tasks with this name.",
    "queue": "Only messages that failed in this queue.",
    "limit": "Read at most this many, oldest first. Default: 5000.",
}


@operation(**SELECTION, app=ONE)
def show(
    _context: Context,
    id: str | None = None,
    task: str | None = None,
    queue: str | None = None,
    limit: str | None = None,
    json: bool = False,
    app: str | None = None,
) -> None:
    """List failed messages, with their task and cause."""
    from bulkhead.operations.commands import dead_letters

    selection = dead_letters.Selection.of(id, task, queue, limit)
    with connected(select=one(app)) as (inventory, connections):
        dead_letters.show(inventory, connections, selection, as_json=json)


def _change(action: str, summary: str) -> Any:
    def change(
        _context: Context,
        id: str | None = None,
        task: str | None = None,
        queue: str | None = None,
        all: bool = False,
        limit: str | None = None,
        yes: bool = False,
        dry_run: bool = False,
        app: str | None = None,
    ) -> None:
        from bulkhead.operations.commands import dead_letters

        selection = dead_letters.Selection.of(id, task, queue, limit).require_scope(all)
        with session(f"dead-letters.{action}", yes, dry_run, select=one(app)) as run:
            dead_letters.change(*run, action, selection)

    change.__name__, change.__doc__ = action, summary
    return operation(all="Select all dead letters.", app=ONE, **SELECTION)(change)


collection = Collection(
    "dead-letters",
    _change("retry", "Requeue failed messages for another attempt."),
    _change("discard", "Delete failed messages permanently."),
)
collection.add_task(show, default=True)  # `bulkhead dead-letters`
