"""`bulkhead ledger`: the operations of this environment, latest last. Read-only."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.text import Text

from bulkhead.cluster import ledger, lock
from bulkhead.cluster.connections import Connections, cluster
from bulkhead.cluster.etcd import Etcd
from bulkhead.config.command_line import CommandLine
from bulkhead.config.inventory import Inventory, store_of
from bulkhead.config.problem import listed
from bulkhead.errors import RefusedError
from bulkhead.terminal import screen

SHOWN = 20

Entry = Mapping[str, Any]

CLOSED = ("done", "RolledBackError")
SERVED = ("done", "PartialError")  # the release is on every host that could take it
RETIRED, JOINED = "retired", "joined"  # events of the host commands


@dataclass(frozen=True)
class Operation:
    """One operation, from its ledger entries."""

    name: str
    by: str
    began: str  # UTC
    what: str  # its subject: a release, hosts
    result: str  # done, running, interrupted, or the error that ended it
    last: str  # its last step
    said: str
    seconds: float | None
    reached: str = ""  # "step 3 of 7", if the operation numbers its steps
    open: bool = False  # an operator must continue it or roll it back


def operation(entries: Sequence[Entry], *, running: bool) -> Operation:
    """`running`: it still holds the lock, so it may still finish."""
    first, last = entries[0], entries[-1]
    steps = [entry for entry in entries if entry["event"] not in ("began", "warned", "ended")]
    ended = last if last["event"] == "ended" else None
    if ended is not None:
        result = ENDS.get(str(ended["result"]), "failed")
    else:
        result = "running" if running else "interrupted"
    return Operation(
        name=str(first["operation"]),
        by=str(first["by"]),
        began=str(first["at"]),
        what=f"{first.get('application', '')} {about(first)}".strip(),
        result=result,
        last=" ".join([str(steps[-1]["event"]), about(steps[-1])]).strip() if steps else "",
        said=_reason(entries, ended) if ended else "",
        seconds=float(ended["seconds"]) if ended else None,
        open=result == "interrupted"
        or (ended is not None and ended["result"] in LEFT_OPEN and first["operation"] in ROLLOUTS)
        or (ended is not None and ended["result"] != "done" and _has_stopped_the_database(entries)),
        reached=next(
            (f"step {entry['step']} of {entry['steps']}" for entry in reversed(entries) if "step" in entry),
            "",
        ),
    )


def _has_stopped_the_database(entries: Sequence[Entry]) -> bool:
    return bool(entries[0].get("resumed")) or any(entry["event"] == "stopping" for entry in entries)


def open_restore(operations: Sequence[Sequence[Entry]]) -> Sequence[Entry] | None:
    """The last run of a restore that has stopped the database and has not finished."""
    runs = [entries for entries in operations if "restore" in entries[0]]
    if runs and runs[-1][-1].get("result") != "done" and _has_stopped_the_database(runs[-1]):
        return runs[-1]
    return None


def _reason(entries: Sequence[Entry], ended: Entry) -> str:
    """The first line of the error, without headings that end with a colon. If only some hosts were rolled
    back, also their names."""
    lines = [line.strip(" .") for line in str(ended.get("said", "")).splitlines() if not line.endswith(":")]
    rolled_back = [host for entry in entries if entry["event"] == "rolled back" for host in _hosts(entry)]
    if rolled_back and ended["result"] != "RolledBackError":
        return "; ".join([*lines[:1], f"rolled back: {listed(rolled_back)}"])
    return "".join(lines[:1])


ROLLOUTS = ("deploy", "rollback")
RESTORE = "db.restore"
# Results after which a rollout stays open: Ctrl-C, --on-failure hold, and a laptop that slept and woke.
LEFT_OPEN = ("CancelledError", "HeldError", "LostError", "OvertakenError")
# What the screen shows for the ledger's results, which are names of classes in bulkhead.errors.
ENDS = {
    "done": "done",
    "CancelledError": "stopped (Ctrl-C)",
    "RefusedError": "refused",
    "RolledBackError": "rolled back",
    "HeldError": "held",
}


def _hosts(entry: Entry) -> list[str]:
    return list(entry.get("hosts") or ([entry["host"]] if entry.get("host") else []))


def about(entry: Entry) -> str:
    """The release and hosts of an entry."""
    hosts = _hosts(entry)
    shown = ", ".join(hosts[:3]) + (f" and {len(hosts) - 3} more" if len(hosts) > 3 else "")
    return " ".join(part for part in (str(entry.get("release") or ""), shown) if part)


def again(entries: Sequence[Entry]) -> str:
    """The command that finishes an interrupted operation, other than a deploy or rollback."""
    first = entries[0]
    command_line = CommandLine(str(first.get("application", "")))
    if str(first["operation"]).startswith("drill "):
        return "bulkhead drill heal"
    if first["operation"] in ("patch", "recover") or first.get("restore", {}).get("recovers"):
        return str(first.get("command", "bulkhead recover"))
    if first["operation"] == RESTORE:
        is_undoing = first.get("back") or any(entry["event"] == "returning" for entry in entries)
        return "bulkhead db.restore " + ("--back" if is_undoing else "--resume")
    release, host = first.get("release"), first.get("host")
    options = (f" --release {release}" if release else "") + (f" {host}" if host else "")
    options += f" --pool {first['pool']}" if first.get("pool") else ""
    options += f" --tier {first['tier']}" if first.get("tier") else ""
    return command_line.of(f"{first['operation']}{options}")


def departures(operations: Sequence[Sequence[Entry]]) -> dict[str, str]:
    """The hosts that have left the cluster and not returned, with the command whose second run is due."""
    hosts: dict[str, str] = {}
    for entries in operations:
        if str(entries[0]["operation"]).startswith("converge"):  # it starts their services again
            hosts.clear()
        for entry in entries:
            if entry["event"] == RETIRED:
                hosts[entry["host"]] = again(entries)
            elif entry["event"] == JOINED:
                hosts.pop(entry["host"], None)
    return hosts


@dataclass(frozen=True)
class LastRollout:
    """What the last deploy or rollback left behind."""

    operation: str
    release: str
    by: str
    at: str
    before: Mapping[str, str | None]
    options: Mapping[str, Any]
    open: bool  # it did not finish
    served: bool  # its release is on every host that could take it
    migrated: bool
    steps: str  # "step 3 of 7", the last one that started
    rolling_back: bool = False  # it was rolling hosts back
    waits: bool = False  # an operator must continue it or roll it back
    application: str = ""  # if commands need --app
    keeps_release: bool = False  # it changed only the settings
    finished: bool = False  # the application's command after the deploy has run

    def again(self, *options: str) -> str:
        """The command that finishes it."""
        command_line = CommandLine(self.application)
        if self.keeps_release:
            return command_line("settings.apply", *options)
        rollback, resume = command_line("rollback", *options), command_line("deploy", "--resume", *options)
        if self.before and not any(self.before.values()):
            return command_line("deploy", *options)  # the first release: a rollback is not possible
        if self.operation == "rollback" or self.rolling_back:
            return rollback
        return f"{rollback}   # or continue it: {resume}"


def of_application(operations: Iterable[Sequence[Entry]], suffix: str) -> list[list[Entry]]:
    """The operations, without the deploys and rollbacks of other applications."""
    return [
        list(entries)
        for entries in operations
        if entries[0]["operation"] not in ROLLOUTS or entries[0].get("suffix", "") == suffix
    ]


def last_rollout(operations: Sequence[Sequence[Entry]]) -> LastRollout | None:
    """The last deploy or rollback that started, or None. One with nothing to do records only its end, which
    closes any earlier one."""
    rollouts = [index for index, entries in enumerate(operations) if entries[0]["operation"] in ROLLOUTS]
    started = [index for index in rollouts if operations[index][0]["event"] == "began"]
    if not started:
        return None
    index = started[-1]
    entries = operations[index]
    first, last = entries[0], entries[-1]
    reached = next((entry for entry in reversed(entries) if "step" in entry), None)
    is_open = index == rollouts[-1] and last.get("result") not in CLOSED
    # A rollout that failed before its first host has nothing to roll back.
    has_switched = any(entry["event"] in ("draining", "switching") for entry in entries)
    return LastRollout(
        operation=str(first["operation"]),
        release=str(first.get("release", "")),
        by=str(first["by"]),
        at=str(first["at"]),
        before=dict(first.get("before", {})),
        options=dict(first.get("options", {})),
        open=is_open,
        served=last.get("result") in SERVED,
        migrated=any(entry["event"] == "migrated" for entry in entries) or bool(first.get("migrated")),
        steps=f"step {reached['step']} of {reached['steps']}" if reached else "its first step",
        rolling_back=any(entry["event"] == "rolling back" for entry in entries),
        waits=is_open and (last.get("result") in (None, *LEFT_OPEN) or has_switched),
        application=str(first.get("application", "")),
        keeps_release=bool(first.get("keeps_release")),
        finished=any(entry["event"] == "finished" for entry in entries) or bool(first.get("finished")),
    )


def read(store: Etcd) -> list[Operation]:
    by_revision = ledger.read(store)
    held = lock.held(store)
    return [
        operation(entries, running=held is not None and held.revision == revision)
        for revision, entries in by_revision.items()
    ]


def run(*, as_json: bool = False) -> int:
    with cluster() as (inventory, connections):
        if not inventory.hosts("databases"):
            raise RefusedError(
                f"The inventory has no databases ({inventory.sources}), whose etcd stores the ledger.",
                hint=f"The operations of this machine are in {ledger.FILE} of the release store.",
            )
        operations = read(Etcd(inventory, connections))[-SHOWN:]
    if as_json:
        print(json.dumps([asdict(record) for record in operations], indent=2))
    else:
        screen.console().print(shown(inventory, operations), crop=False)
    return 0


def shown(inventory: Inventory, operations: Sequence[Operation]) -> RenderableType:
    head = Text(f"{inventory.environment_name}  ", style="bold")
    if not operations:
        return head.append("no operations yet", style="")
    head.append(f"the last {len(operations)} operations, in UTC\n", style="")
    rows = [("started", "by", "operation", "duration", "result"), *map(_row, operations)]
    widths = [max(len(row[column]) for row in rows) for column in range(4)]
    lines = [
        "  ".join([*(record.ljust(width) for record, width in zip(row, widths, strict=False)), row[4]])
        for row in rows
    ]
    renderables: list[RenderableType] = [head, Text(lines[0], style="dim")]
    for line, cell in zip(lines[1:], operations, strict=True):
        succeeded = cell.result in ("done", "running")
        renderables.append(Text(line, style="" if succeeded else "red"))
        if detail := _detail(cell):
            renderables.append(Padding(Text(detail), (0, 0, 0, 4)))
    return Group(*renderables)


def _row(record: Operation) -> tuple[str, ...]:
    duration = "" if record.seconds is None else screen.clock(record.seconds).strip()
    started = record.began.replace("T", " ").removesuffix("Z")
    return started, record.by, f"{record.name} {record.what}".strip(), duration, record.result


def _detail(record: Operation) -> str:
    if record.result == "interrupted":
        return f"last step: {record.last or 'none'}"
    return "" if record.result in ("done", "running") else record.said


def past_operations(inventory: Inventory, connections: Connections) -> list[list[Entry]]:
    """Returns the ledger's entries by operation, oldest first. They come from etcd, or from the controller's
    file if the environment has no databases."""
    if inventory.hosts("databases"):
        return of_application(ledger.read(Etcd(inventory, connections)).values(), inventory.suffix)
    operations: list[list[Entry]] = []
    for entry in ledger.written_in(store_of(inventory)):
        if entry["environment"] != inventory.environment_name:
            continue
        continues = operations and operations[-1][0]["operation"] == entry["operation"]
        if entry["event"] == "began" or not continues:
            operations.append([])
        operations[-1].append(entry)
    return operations
