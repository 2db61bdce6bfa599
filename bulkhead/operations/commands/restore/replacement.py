"""Loads a second database beside the application's, and swaps them. For `db.copy` and `db.load`."""

import time
from abc import ABC, abstractmethod
from collections.abc import Callable

from bulkhead.cluster import ledger
from bulkhead.errors import CancelledError, Error, FailedError, RefusedError
from bulkhead.operations.commands.restore.fill_hosts import Database, LiveDatabase, TargetEnvironment
from bulkhead.status.units import byte_count
from bulkhead.terminal import screen, signals

PROGRESS_SECONDS = 10
DISK_CHECK_SECONDS = 2


def watch(target: LiveDatabase, steps: screen.Steps) -> Callable[[int], None]:
    """Reports progress, and stops the load before it fills a disk."""
    reported, reported_bytes, checked = time.monotonic(), 0, time.monotonic()

    def report(sent: int) -> None:
        nonlocal reported, reported_bytes, checked
        target.require_lock()
        if time.monotonic() - checked > DISK_CHECK_SECONDS:
            target.require_space(0)
            checked = time.monotonic()
        # Nothing is sent while indexes are built, which can take hours.
        if time.monotonic() - reported >= PROGRESS_SECONDS * (1 if sent > reported_bytes else 6):
            reported, reported_bytes = time.monotonic(), sent
            steps.note(f"still loading; sent {byte_count(sent)}")

    return report


class Replacement(ABC):
    """One confirmed run. It drops the spare database, unless that has rows that an undo would need."""

    def __init__(
        self, target: TargetEnvironment, record: ledger.Record, *, load_steps: int, undoable: bool = False
    ) -> None:
        self._undoable = undoable
        self._target = target
        self._record = record
        self._steps = screen.Steps(load_steps + bool(target.workers) + 1)
        self._data = "is unchanged"
        self._drained = False
        self._leftovers: list[str] = []

    def run(self, old: Database) -> Database:
        """Returns the new database."""
        try:
            try:
                new = self._load(old)
                self._swap()
            finally:
                self._release_source()
                self._clean(
                    self._drop_spare, f"The next run drops the spare database in {self._target.name}."
                )
        except KeyboardInterrupt:
            raise CancelledError(f"Interrupted. {self._state()}", hint=self._hints()) from None
        except Error as error:
            unchanged = isinstance(error, RefusedError) and not self._drained and not self._leftovers
            raise (RefusedError if unchanged else FailedError)(
                f"{error.message}\n  {self._state()}", hint=self._hints(error.hint)
            ) from None
        if self._leftovers:
            raise FailedError(f"The cleanup failed. {self._state()}", hint=self._hints())
        return new

    @abstractmethod
    def _load(self, old: Database) -> Database:
        """Fills the second database, and returns it."""

    def _release_source(self) -> None:  # noqa: B027 - a file needs no cleanup
        """Removes what the load has created outside of the target."""

    def _swap(self) -> None:
        target = self._target
        if target.workers:
            self._steps.step(
                f"stop workers, schedulers and timers of {target.name}; running tasks finish first"
            )
            self._drained = True
            target.drain(self._record)
        self._steps.step(f"swap the databases of {target.name}", host=target.primary.name)
        with signals.undisturbed():
            self._data = "is either unchanged or completely replaced"
            target.swap()
            self._data = "was replaced"
            self._record("swapped")
            target.clear_cache()
        if server := target.log_in():
            self._steps.note("the application logs in to the new database", host=server)

    def _drop_spare(self) -> None:
        if self._undoable and self._target.swapped_at:
            self._steps.note("archiving the last changes to the replaced database")
            self._target.archive()
        self._target.clean()

    def _clean(self, action: Callable[[], None], hint: str) -> None:
        with signals.undisturbed():
            try:
                action()
            except Error as error:
                self._steps.note(f"cleanup failed: {error.message}")
                self._leftovers.append(hint)

    def _state(self) -> str:
        return f"The data of {self._target.name} {self._data}."

    def _hints(self, first: str = "") -> str:
        workers = self._target.workers if self._drained else []
        undrain = [
            f"Start the stopped workers: {self._target.command_line('undrain', host.name)}"
            for host in workers
        ]
        return "\n  ".join(filter(None, [first, *self._leftovers, *undrain]))
