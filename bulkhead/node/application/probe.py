"""What `bulkhead status` reads on an application server or a worker host."""

from __future__ import annotations

import json
import pathlib
from collections import Counter
from typing import Any

from bulkhead.node import launch
from bulkhead.node.application import error_log
from bulkhead.node.instance import SUFFIX
from bulkhead.node.probes import outcomes
from bulkhead.node.probes.busy import busy as busy
from bulkhead.node.probing import Settings, output

RELEASE_PROGRAM = "/usr/local/lib/bulkhead/release"
FAILED_RUNS = 5  # in a row, for a task to count as failing
READ_RUNS, READ_SECONDS = 2000, 0.5


def volume_backups(_settings: Settings) -> dict[str, Any] | None:
    """The backups of this host's volumes (bulkhead/cluster/volume_backups.py). None: it was not converged."""
    if not pathlib.Path("/etc/bulkhead/volume-backup.json").exists():
        return None
    files = pathlib.Path("/var/lib/bulkhead-volume-backup").glob("*.json")
    return {file.stem: json.loads(file.read_text()) for file in files if not file.name.startswith(".")}


def release(settings: Settings) -> Any:
    """The output of `release list`."""
    suffix = settings.get("suffix", "")
    if not pathlib.Path(RELEASE_PROGRAM + suffix).exists():
        raise RuntimeError("this host was never converged as an application server or a worker")
    if suffix != SUFFIX:  # the program's modules fix their application's paths when they are imported
        return json.loads(output(*launch.command(RELEASE_PROGRAM + suffix), "list"))
    from bulkhead.node.release import host
    from bulkhead.node.release.listing import listing

    return json.loads(json.dumps(listing(host.load()), sort_keys=True))


def task_runs(settings: Settings) -> list[list[Any]]:
    """The last few runs of each task within an hour: time, task, release, and whether it failed."""
    identifier = error_log.OUTCOMES + settings.get("suffix", "")
    counts: Counter[str] = Counter()
    runs = []
    for line in outcomes.collect(identifier, ["--reverse", "--since=-1h"], READ_RUNS, READ_SECONDS)["lines"]:
        counts[line[1]] += 1
        if counts[line[1]] <= FAILED_RUNS:
            runs.append(line[:4])
    return runs
