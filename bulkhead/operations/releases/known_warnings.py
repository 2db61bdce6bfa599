"""Prints a deploy's new warnings in full, and only counts those that the last deploy had too.

The ledger remembers them, so this also holds for another operator's machine, and for CI.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from bulkhead.cluster.history import Entry
from bulkhead.cluster.ledger import Record
from bulkhead.config.command_line import WITHOUT_APP, CommandLine
from bulkhead.terminal.text import plural

SOURCE, BUILD, RELEASE, SETTINGS, PAGES = "source", "build", "release", "settings", "pages"
EVENT = "warned"
MAX_SHOWN = 10
MAX_KEPT, MAX_CHARACTERS = 100, 1000  # etcd limits the size of an entry


def latest(operations: Sequence[Sequence[Entry]]) -> dict[str, list[str]]:
    """Returns each topic's warnings, from the last deploy that checked it."""
    entries = (entry for entries in operations for entry in entries if entry["event"] == EVENT)
    return {topic: warnings for entry in entries for topic, warnings in entry["warnings"].items()}


class KnownWarnings:
    """Without `operations`, every warning is new."""

    def __init__(
        self, operations: Sequence[Sequence[Entry]] = (), command_line: CommandLine = WITHOUT_APP
    ) -> None:
        self._known, self._command = latest(operations), command_line("app.warnings")
        self._current: dict[str, list[str]] = {}

    def report(
        self, topic: str, warnings: Sequence[str], say: Callable[[str], None], *, heading: str = ""
    ) -> bool:
        """Returns whether any warning is new. `heading` is printed above the new ones.

        Call it also without warnings, so that one that returns later counts as new.
        """
        self._current[topic] = [warning[:MAX_CHARACTERS] for warning in warnings[:MAX_KEPT]]
        new = [warning for warning in warnings if warning[:MAX_CHARACTERS] not in self._known.get(topic, ())]
        if new and heading:
            say(heading)
        for warning in new[:MAX_SHOWN]:
            say(f"  {warning}" if heading else warning)
        if hidden := len(warnings) - len(new[:MAX_SHOWN]):
            count = plural(hidden, "more warning" if new else "unchanged warning")
            say(f"  {count} about the {topic}. To list them, run: {self._command}")
        return bool(new)

    @contextmanager
    def recorded(self, record: Record) -> Iterator[None]:
        """Writes the warnings to the ledger after the block, also if it fails."""
        try:
            yield
        finally:
            if self._current:
                record(EVENT, warnings=self._current)
