"""The steps that all operations share: plan -> show -> confirm -> act -> verify -> record."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster import ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions, locked
from bulkhead.config.inventory import Inventory
from bulkhead.errors import escaped
from bulkhead.terminal import screen


def print_line(line: str) -> None:
    """Prints without wrapping, so that a command can be copied from the screen in one piece."""
    screen.console().print(escaped(line), markup=False, soft_wrap=True)


@dataclass(frozen=True)
class Operation:
    """One run of an operation. `name` is the command without `bulkhead`, as lock and ledger show it."""

    inventory: Inventory
    name: str
    yes: bool = False
    dry_run: bool = False
    kind: str = ""  # the ledger's name for it, where that leaves out the operands of the command
    say: Callable[[str], None] = print_line

    @property
    def command(self) -> str:
        """The command that runs it again."""
        return self.inventory.command_line.of(self.name)

    def locked(
        self,
        connections: Connections,
        *,
        without: str | None = None,
        may_go_without: bool = False,
        if_possible: bool = False,
    ) -> AbstractContextManager[Actions]:
        """Holds the environment's lock. `without` is the operator's reason to run without it."""
        return locked(
            self.inventory,
            connections,
            self.name,
            dry_run=self.dry_run,
            without=without,
            may_go_without=may_go_without,
            if_possible=if_possible,
        )

    def has_nothing_to_do(self, message: str, **plan: Any) -> None:
        """Prints the message, and closes an interrupted run's ledger entry, except in a dry run."""
        if not self.dry_run:
            ledger.nothing_to_do(self.inventory, self.kind or self.name, **plan)
        self.say(message)

    def confirm(self, question: str, *, answer: str = "yes") -> bool:
        """Asks for confirmation of the plan on the screen. False in a dry run; RefusedError if declined."""
        if self.dry_run:
            self.say("Dry run: nothing was changed.")
            return False
        if self.inventory.whole and self.inventory.has_several and answer == "yes":
            question = f"Application {self.inventory.application_name}: {question}"
        screen.confirm(question, yes=self.yes, answer=answer)
        return True

    def record(self, **plan: Any) -> AbstractContextManager[ledger.Record]:
        """Records the operation's start, steps and result in the ledger."""
        return ledger.record(self.inventory, self.kind or self.name, **plan)
