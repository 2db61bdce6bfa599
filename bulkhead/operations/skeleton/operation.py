"""The steps that all operations share: plan -> show -> confirm -> act -> verify -> record."""

from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from bulkhead.cluster import fencing, ledger
from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions, locked
from bulkhead.config.fence import Fence
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError, escaped
from bulkhead.terminal import screen

# These work on hosts that another version has converged: an emergency cannot wait for a converge.
FOR_ANY_VERSION = {"converge", "rollback", "db.restore", "db.promote", "volumes.restore", "recover"}


def print_line(line: str) -> None:
    """Prints without wrapping, so that a command can be copied from the screen in one piece."""
    screen.console().print(escaped(line), markup=False, soft_wrap=True)


def require_converged(inventory: Inventory, connections: Connections, exempt: Collection[str]) -> None:
    """Refuses if the command has met a host that another version of Bulkhead has converged."""
    hosts = [host for host in connections.outdated() if host.name not in exempt]
    fence = fencing.current(inventory, connections) if hosts else Fence()  # no converge reaches fenced hosts
    if names := sorted(host.name for host in hosts if not fence.of(host.node_address)):
        raise RefusedError(
            f"Another version of Bulkhead has converged {listed(names)}. Nothing was changed.",
            hint="Run `bulkhead converge` first. If that version is newer, upgrade Bulkhead here instead.",
        )


@dataclass(frozen=True)
class Operation:
    """One run of an operation. `name` is the command without `bulkhead`, as lock and ledger show it."""

    inventory: Inventory
    name: str
    yes: bool = False
    dry_run: bool = False
    kind: str = ""  # the ledger's name for it, where that leaves out the operands of the command
    say: Callable[[str], None] = print_line
    # Repeated until the operation starts to act, because it meets more hosts while it plans.
    _checks: list[Callable[[], None]] = field(default_factory=list, compare=False, repr=False)

    @property
    def command(self) -> str:
        """The command that runs it again."""
        return self.inventory.command_line.of(self.name)

    @contextmanager
    def locked(
        self,
        connections: Connections,
        *,
        without: str | None = None,
        may_go_without: bool = False,
        if_possible: bool = False,
        exempt: Collection[str] = (),
        wait_seconds: float = 0,
    ) -> Iterator[Actions]:
        """Holds the environment's lock. `without` is the operator's reason to run without it.

        Refuses hosts that need a converge, except in an emergency. `exempt` hosts are skipped or rebuilt.
        """
        with locked(
            self.inventory,
            connections,
            self.name,
            dry_run=self.dry_run,
            without=without,
            may_go_without=may_go_without,
            if_possible=if_possible,
            wait_seconds=wait_seconds,
        ) as actions:
            if not without and self.name.partition(" ")[0] not in FOR_ANY_VERSION:
                self._checks.append(partial(require_converged, self.inventory, connections, exempt))
            try:
                self._check()
                yield actions
            finally:
                self._checks.clear()

    def _check(self) -> None:
        for check in self._checks:
            check()

    def has_nothing_to_do(self, message: str, **plan: Any) -> None:
        """Prints the message, and closes an interrupted run's ledger entry, except in a dry run."""
        if not self.dry_run:
            ledger.nothing_to_do(self.inventory, self.kind or self.name, **plan)
        self.say(message)

    def confirm(self, question: str, *, answer: str = "yes") -> bool:
        """Asks for confirmation of the plan on the screen. False in a dry run; RefusedError if declined."""
        self._check()
        if self.dry_run:
            self.say("Dry run: nothing was changed.")
            return False
        if self.inventory.whole and self.inventory.has_several and answer == "yes":
            question = f"Application {self.inventory.application_name}: {question}"
        screen.confirm(question, yes=self.yes, answer=answer)
        return True

    def record(self, **plan: Any) -> AbstractContextManager[ledger.Record]:
        """Records the operation's start, steps and result in the ledger."""
        self._check()
        self._checks.clear()
        return ledger.record(self.inventory, self.kind or self.name, **plan)
