"""The backups before and after a restore."""

import time
from collections.abc import Callable, Mapping

from bulkhead.errors import HostError
from bulkhead.node.waiting import poll_until
from bulkhead.operations.tiers.databases.restore.program import (
    POLL_SECONDS,
    RestoreProgram,
)
from bulkhead.terminal.screen import clock

BACKUP_UNIT = "postgres-backup@before-restore.service"
PROGRESS_SECONDS = 30


class Backups(RestoreProgram):
    def back_up_present(self, host: str, note: Callable[[str], None]) -> str:
        """Takes a backup on the primary, and returns its label."""
        self._act(host, f"systemctl start --no-block {BACKUP_UNIT}", 60)
        started = reported = time.monotonic()

        def poll() -> Mapping[str, str]:
            nonlocal reported
            if time.monotonic() - reported >= PROGRESS_SECONDS:
                reported = time.monotonic()
                note(f"{clock(reported - started)}  backup in progress")
            show = f"systemctl show --property Job,Result {BACKUP_UNIT}"
            return dict(line.split("=", 1) for line in self._read(host, show).splitlines())

        unit = poll_until(poll, lambda unit: not unit["Job"], seconds=float("inf"), poll_seconds=POLL_SECONDS)
        state = self._nodes()[host].backups
        repositories = state.repositories if state else ()
        if unit["Result"] != "success" or not repositories:
            # `bulkhead status` reports the error. A failed unit would be a second finding.
            self._act(host, f"systemctl reset-failed {BACKUP_UNIT} || true", 60)
            errors = (
                f"{repository.name}: {repository.error}" for repository in repositories if repository.error
            )
            raise HostError(
                host,
                f"the backup failed ({'; '.join(errors) or unit['Result']}).",
                hint=f"bulkhead logs {host} --unit {BACKUP_UNIT}",
            )
        return next(repository for repository in repositories if not repository.error).backups[-1].label

    def back_up(self, host: str) -> None:
        """Starts a backup and does not wait for it."""
        self._act(host, "systemctl start --no-block postgres-backup@incr.service", 60)
