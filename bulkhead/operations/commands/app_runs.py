"""`bulkhead app.runs`: lists the detached runs of `app.run`, or stops one."""

import json
import shlex
import sys
from datetime import datetime

from bulkhead.cluster.connections import Connections
from bulkhead.config.inventory import Inventory
from bulkhead.config.problem import listed
from bulkhead.errors import FailedError, SettingsError
from bulkhead.node.release.runs import Record, name_of
from bulkhead.operations.releases.manifest import PROGRAM
from bulkhead.operations.tiers.application.runs import gather
from bulkhead.terminal.text import columns, printable

STOP_SECONDS = 60


def operate(inventory: Inventory, connections: Connections, run_id: str | None, *, as_json: bool) -> int:
    """Stops the run with this ID, or else lists all. Returns the exit code."""
    if run_id is None:
        return show(inventory, connections, as_json=as_json)
    if as_json:
        raise SettingsError("--stop and --json are mutually exclusive.", hint="Remove one of them.")
    stop(inventory, connections, run_id)
    return 0


def show(inventory: Inventory, connections: Connections, *, as_json: bool = False) -> int:
    """Returns the exit code, which is that of a failure if the list may be incomplete."""
    runs, errors = gather(inventory, connections)
    if as_json:
        print(json.dumps({"runs": runs, "unreachable": list(errors)}, indent=2))
    elif runs:
        rows = [("run", "host", "started", "state", "command"), *map(_row, runs)]
        print("\n".join(columns(rows)))
        print(f"\nFor the last one's output, run: bulkhead logs --unit {_name(runs[-1])}")
    else:
        print("No detached runs.")
    for name, error in errors.items():
        print(f"The runs of {name} are unknown: {error.reason}", file=sys.stderr)
    return FailedError.exit_code if errors else 0


def stop(inventory: Inventory, connections: Connections, run_id: str) -> None:
    run = _find(inventory, connections, run_id)
    if run["state"] == "running":
        host = inventory.for_application(run["application"]).host(run["host"])
        PROGRAM.of(host.suffix).run(connections, host, "runs", "--stop", run["id"], seconds=STOP_SECONDS)
        run = _find(inventory, connections, run_id)
    if run["state"] == "running":
        raise FailedError(
            f"Run {run_id} on {run['host']} did not stop.", hint=f"Run: bulkhead logs --unit {_name(run)}"
        )
    print(printable(f"Run {run_id} on {run['host']} {run['outcome'] or 'was interrupted'}."))


def _find(inventory: Inventory, connections: Connections, run_id: str) -> Record:
    runs, errors = gather(inventory, connections)
    if run := next((run for run in runs if run["id"] == run_id), None):
        return run
    if errors:
        raise FailedError(
            f"No reachable host has the run {run_id!r}. It may be on {listed(errors)}.",
            hint="Run: bulkhead status",
        )
    raise SettingsError(f"No host has the run {run_id!r}.", hint="List them: bulkhead app.runs")


def _row(run: Record) -> tuple[str, ...]:
    started = f"{datetime.fromtimestamp(run['started']).astimezone():%b %d %H:%M}"
    state = f"{run['outcome']} after {run['seconds']:g} s" if run["outcome"] else run["state"]
    return run["id"], run["host"], started, state, shlex.join(run["command"])


def _name(run: Record) -> str:
    return name_of(run["application"], run["id"])
