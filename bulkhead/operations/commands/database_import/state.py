"""Derives the stage of an import from the two databases. There is no other record of it."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from bulkhead.cluster.connections import Connections
from bulkhead.cluster.lock import Actions
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.node.database_import.objects import BACK, FORWARD
from bulkhead.operations.commands.database_import.cluster import ImportCluster
from bulkhead.operations.commands.database_import.source import EXAMPLE
from bulkhead.operations.skeleton.operation import Operation
from bulkhead.status.units import byte_count

# Replication pauses while indexes are built. After this long it catches up, so that the source can free WAL.
INDEX_BATCH_SECONDS = 600

ABSENT = "absent"
COPIED = "copied"  # or still being copied: the source is live
BETWEEN = "between"  # a cutover or rollback was interrupted: both sides are read-only
SWITCHED = "switched"  # the cluster is live


def stage_of(facts: Mapping[str, Any]) -> str:
    """The stage, which says which side is live."""
    cluster, source = facts["cluster"], facts["source"]
    source_closed = source is not None and source["closed"]
    if not cluster["copied"]:
        return ABSENT
    if not cluster["closed"]:
        # An interrupted start has not made the cluster's database read-only yet.
        return SWITCHED if source_closed or FORWARD in cluster["subscriptions"] else ABSENT
    return BETWEEN if source_closed else COPIED


@dataclass(frozen=True)
class Import:
    """One run of the command, and the state of both databases."""

    operation: Operation
    connections: Connections
    cluster: ImportCluster
    facts: Mapping[str, Any]
    stage: str

    def command(self, *arguments: str) -> str:
        return self.operation.inventory.command_line("db.import", *arguments)

    @property
    def see_progress(self) -> str:
        return f"See the import's progress: {self.command()}"

    @property
    def source(self) -> Mapping[str, Any]:
        """Facts of the source. Raises RefusedError if it does not respond."""
        if self.facts["source"] is None:
            reason = self.facts["unreachable"]
            raise RefusedError(
                f"{self.where} does not respond: {reason}."
                if reason
                else "The start of the import was interrupted.",
                hint=self.see_progress if reason else f"Run it again: {self.command(EXAMPLE)}",
            )
        facts: Mapping[str, Any] = self.facts["source"]
        return facts

    @property
    def where(self) -> str:
        return str(self.facts["where"]) or "The source"

    @property
    def replicates_back(self) -> bool:
        return bool(self.facts["cluster"]["way_back"])

    def say(self, line: str) -> None:
        self.operation.say(line)

    def at(self, stage: str) -> Import:
        return replace(self, stage=stage)

    def complete(self, actions: Actions, snapshot: Mapping[str, Any]) -> None:
        """Creates the indexes that were deferred until after the copy. `seen` is the copy's progress."""
        if snapshot["incomplete"]:
            self.say("All rows are copied. Creating indexes, foreign keys and triggers.")
            while remaining := self.cluster.change(actions, "complete", seconds=INDEX_BATCH_SECONDS):
                self.say(f"  {remaining} remain.")
                self.cluster.change(actions, "catch_up", seconds=INDEX_BATCH_SECONDS)

    # --- what `bulkhead db.import` shows --------------------------------------------------------------------

    def show(self) -> None:
        if self.stage == ABSENT:
            raise SettingsError("No import is running.", hint=f"To start one: {self.command(EXAMPLE)}")
        if self.stage == BETWEEN:
            self.say(f"A cutover or rollback was interrupted: {self.where} and the cluster accept no writes.")
            self.say(f"  Cut over to the cluster: {self.command('--switch')}")
            self.say(f"  Roll back to the source: {self.command('--back')}")
            return
        if self.stage == SWITCHED:
            self.say(f"The cluster has taken over from {self.where}.")
            if self.facts["source"] is None:
                self.say(f"The old database does not respond: {self.facts['unreachable']}")
            elif self.facts["source"]["slots"][FORWARD]:
                self.say(f"The cutover's last step was interrupted. Complete it: {self.command('--switch')}")
        else:
            assert self.source
            progress = self.cluster.query("progress")
            self.say(f"{self.where} is live, and the cluster replicates from it: {copied(progress)}.")
            self.show_errors(progress)
        self._show_slots()
        self.show_next()

    def show_errors(self, snapshot: Mapping[str, Any]) -> None:
        if snapshot["errors"]:
            self.say(
                f"{snapshot['errors']} attempts failed and were retried. See why: {self.cluster.journal}"
            )

    def _show_slots(self) -> None:
        """An abandoned slot fills a disk."""
        for side, name, slot_name in (("source", self.where, FORWARD), ("cluster", "The cluster", BACK)):
            slot = (self.facts[side] or {}).get("slots", {}).get(slot_name)
            if slot is None and slot_name == FORWARD and self.stage == COPIED:
                self.say(f"{name} has lost the cluster's replication slot, so replication has stopped.")
                self.say("  It was dropped, or the source failed over. Start again after --finish.")
            elif slot and slot[2] == "lost":
                self.say(
                    f"{name} has removed WAL that the other side still needed, so replication has stopped."
                )
            elif slot:
                idle = "" if slot[0] else ", in an inactive slot"
                self.say(f"{name} keeps {byte_count(slot[1])} of WAL for the import{idle}.")

    def show_next(self) -> None:
        if self.stage == SWITCHED:
            if self.replicates_back:
                self.say(f"  Roll back to the old database, with all changes: {self.command('--back')}")
            self.say(f"  Finish the import, which rules out a rollback:   {self.command('--finish')}")
        else:
            self.say(f"  Measure how long writers will wait: {self.command('--rehearse')}")
            self.say(f"  Cut over to the cluster:            {self.command('--switch')}")
            self.say(f"  Cancel the import:                  {self.command('--finish')}")


def copied(snapshot: Mapping[str, Any]) -> str:
    sizes = f"{byte_count(snapshot['done'])} of {byte_count(snapshot['bytes'])}"
    return f"{snapshot['ready']} of {snapshot['tables']} tables, {sizes}"
