"""`bulkhead dead-letters`: lists the messages that no worker could process, and retries or discards them."""

import json
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from rich.table import Table
from rich.text import Text

from bulkhead.cluster import dead_letters
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.dead_letters import DeadLetter, Listing
from bulkhead.config.inventory import Inventory
from bulkhead.errors import FailedError, SettingsError
from bulkhead.operations.skeleton.operation import Operation, print_line
from bulkhead.status.widgets import columns
from bulkhead.terminal import screen, tasks
from bulkhead.terminal.text import printable

DEFAULT_LIMIT = 5000
MAX_LIMIT = 100_000
SHOWN = 10
LIST = "bulkhead dead-letters"


@dataclass(frozen=True)
class Selection:
    """A message must match every field that is set."""

    ids: tuple[str, ...] = ()  # or their prefixes
    task: str | None = None
    queue: str | None = None
    limit: int = DEFAULT_LIMIT

    @classmethod
    def of(cls, ids: str | None, task: str | None, queue: str | None, limit: str | None) -> Selection:
        prefixes = () if ids is None else tuple(part.strip() for part in ids.split(","))
        # An empty shell variable must not select everything.
        if "" in (*prefixes, task, queue):
            raise SettingsError(
                "--id, --task and --queue take no empty value.", hint=f"List the values: {LIST}"
            )
        count = tasks.whole_number("--limit", limit, most=MAX_LIMIT, example=20_000)
        return cls(prefixes, task, queue, count or DEFAULT_LIMIT)

    def require_scope(self, everything: bool) -> Selection:
        if everything == bool(self.ids or self.task or self.queue):
            raise SettingsError(
                "Select dead letters either with --id, --task and --queue, or with --all.",
                hint=f"List them: {LIST}",
            )
        return self

    def matching(self, letters: Sequence[DeadLetter]) -> list[DeadLetter]:
        return [
            letter
            for letter in letters
            if letter.id.startswith(self.ids or "")
            and self.task in (None, letter.task)
            and self.queue in (None, letter.queue)
        ]


def show(inventory: Inventory, connections: Connections, selection: Selection, *, as_json: bool) -> None:
    listing = dead_letters.read(inventory, connections, selection.limit)
    letters = selection.matching(listing.letters)
    if as_json:
        rows = [{**asdict(letter), "cause": letter.cause} for letter in letters]
        print(json.dumps({"total": listing.total, "read": len(listing.letters), "letters": rows}, indent=2))
        return
    _print_summary(listing, letters)
    if not letters:
        return
    table = columns("failed (UTC)", "id", "task")
    for letter in letters[-SHOWN:]:
        failed = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(letter.time)) if letter.time else "?"
        _add_row(table, failed, letter.id, letter.task)
    print_line(f"\nThe last {SHOWN}; --json has all, with their arguments:" if len(letters) > SHOWN else "")
    screen.console().print(table)
    print_line("\nThe workers' logs: bulkhead logs --since 14d --grep ID")
    print_line(f"Once the cause is fixed: {inventory.command_line('dead-letters.retry', '--task', 'TASK')}")


def change(operation: Operation, connections: Connections, action: str, selection: Selection) -> None:
    """`action` is retry or discard. Messages that arrive after the listing are not touched."""
    inventory = operation.inventory
    with operation.locked(connections) as actions:
        listing = dead_letters.read(inventory, connections, selection.limit)
        letters = selection.matching(listing.letters)
        _print_summary(listing, letters)
        question = "Requeue them?" if action == "retry" else "Delete them permanently?"
        if not letters or not operation.confirm(question):
            return
        tasks = Counter(letter.task for letter in letters)
        with operation.record(messages=len(letters), tasks=dict(tasks.most_common(SHOWN))):
            outcome = dead_letters.apply(inventory, actions, listing, action, letters)
            verb = "Retried" if action == "retry" else "Discarded"
            operation.say(f"{verb} {outcome.done} of {_count(len(letters))}.")
            if outcome.done < len(letters):
                reasons = [f"{count} stay: {printable(reason)}." for reason, count in outcome.kept.items()]
                raise FailedError(
                    " ".join(reasons) or "Another client is reading the others, or has removed them.",
                    hint=f"List the remaining ones: {operation.inventory.command_line('dead-letters')}",
                )


def _print_summary(listing: Listing, letters: Sequence[DeadLetter]) -> None:
    if letters:
        table = columns("count", "task", "queue", "cause")
        groups = Counter((letter.task, letter.queue, letter.cause) for letter in letters)
        for (task, queue, cause), count in groups.most_common():
            _add_row(table, str(count), task or "(not a Celery task)", queue, cause)
        screen.console().print(table)
    else:
        print_line(f"No match among {_count(len(listing.letters))}." if listing.total else "No dead letters.")
    if listing.total > listing.limit:
        print_line(f"Read only the oldest {listing.limit} of {listing.total}. --limit reads more.")


def _add_row(table: Table, *cells: str) -> None:
    table.add_row(*(Text(printable(cell)) for cell in cells))


def _count(number: int) -> str:
    return f"{number} dead letter{'s' if number != 1 else ''}"
