"""Earlier restores, from the ledger: the remaining steps of an interrupted one, and the timeline branches."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bulkhead.cluster.history import RESTORE
from bulkhead.operations.tiers.databases.restore.plan import RestorePlan

Entry = Mapping[str, Any]

# Ledger events. The ledger waits until those that it lists in AHEAD are written.
STOPPING, STOPPED, RESTORED, PROMOTED = "stopping", "stopped", "restored", "leads"
CLONING, CLONED, RETURNING, RETURNED = "cloning", "cloned", "returning", "returned"


@dataclass(frozen=True)
class Progress:
    """One restore, over all of its runs."""

    plan: RestorePlan
    by: str
    at: str
    events: tuple[Entry, ...]
    open: bool  # it has not completed
    command: str = ""  # of its last run

    def has(self, event: str, host: str = "") -> bool:
        return any(entry["event"] == event and host in ("", entry.get("host")) for entry in self.events)

    @property
    def returning(self) -> bool:
        return self.has(RETURNING)

    @property
    def can_return(self) -> bool:
        """Whether the former primary still has its data."""
        host = self.plan.untouched_primary
        return host is not None and not self.has(CLONING, host)

    @property
    def summary(self) -> str:
        """Describes where it was interrupted."""
        plan = self.plan
        if self.returning:
            return f"{plan.leader} was being made the primary again, with the data from before the restore"
        if self.has(PROMOTED):
            pending = [host for host in plan.others if not self.has(CLONED, host)]
            return f"{plan.host} serves the restored data" + (
                f"; not cloned yet: {', '.join(pending)}" if pending else ""
            )
        if self.has(RESTORED):
            return f"{plan.host} has the restored data, but does not serve it yet"
        return f"the database is stopped, and {plan.host} is not restored yet"


def progress(operations: Sequence[Sequence[Entry]]) -> Progress | None:
    """The last restore that stopped the cluster."""
    return next(reversed(_all(operations)), None)


def _all(operations: Sequence[Sequence[Entry]]) -> list[Progress]:
    """A resumed restore has one ledger operation for each run, all with the same plan."""
    restores: dict[str, Progress] = {}
    for entries in operations:
        first = entries[0]
        if first["operation"] != RESTORE or "restore" not in first:
            continue
        plan = RestorePlan.of(first["restore"])
        events = (*(restores[plan.id].events if plan.id in restores else ()), *entries[1:])
        if any(entry["event"] == STOPPING for entry in events):
            finished = entries[-1]["event"] == "ended" and entries[-1]["result"] == "done"
            restores[plan.id] = Progress(
                plan, str(first["by"]), str(first["at"]), events, not finished, str(first.get("command", ""))
            )
    return list(restores.values())
