"""A restore drill: verifies point-in-time recovery to a random second, on this host.

The restored database must contain the marker row that the primary updated shortly before that second, and its
tables and indexes must pass pg_amcheck. The copy is then deleted, and the result stays in RESULT for
`bulkhead status`.
"""

from __future__ import annotations

import json
import os
import random
import shutil
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from itertools import takewhile
from pathlib import Path
from typing import Any

from bulkhead.node.database_restore import host
from bulkhead.node.database_restore.catalog import Catalog
from bulkhead.node.database_restore.host import HostError, psql
from bulkhead.node.database_restore.place import CLUSTER, SETTINGS, WORK, Place, RestoreOrder
from bulkhead.node.disks.budget import reserve_bytes
from bulkhead.node.files import replace
from bulkhead.node.postgres_backup.repository import configured
from bulkhead.node.postgres_backup.timelines import History, position_of, timeline_of
from bulkhead.node.processes import capture

# {"proven": the last good drill, "failed": the one after it, or null, "repositories": {name: the end of its
# last good drill}}. A drill is {"at", "seconds", "bytes", "target", "error"}; `at` is the Unix time when it
# finished.
RESULT = WORK / "drill.json"
# Free disk for the replay and for the live member: this much, and this share of the database.
SPARE_BYTES, SPARE_SHARE = 2 * 10**9, 0.1
# Time for the primary's last changes to reach the repository.
ARCHIVED_SECONDS = 130
MARK = "SELECT extract(epoch FROM at) FROM bulkhead.marker"
# The limit for the check: this long, and the time to read the database slowly.
CHECK_SECONDS, CHECK_BYTES_PER_SECOND = 6 * 3600, 10e6

Backup = Mapping[str, Any]  # an entry of `pgbackrest info --output=json`


def choose(place: Place, id: str) -> RestoreOrder:
    """A random second since the last backup. Raises HostError if a drill is impossible."""
    member = Place(CLUSTER, place.patroni)
    catalog = Catalog.read(place.stanza)
    if catalog.problem:
        raise HostError(catalog.problem)
    # The repositories take turns.
    verified = _results().get("repositories", {})
    repository = min(catalog.infos, key=lambda candidate: verified.get(candidate.name, 0))
    info, own = catalog.infos[repository], host.system_id(member)
    ids = [database["id"] for database in info["db"][-1:] if str(database["system-id"]) == own]
    backups = [backup for backup in info["backup"] if backup["database"]["id"] in ids]
    backup, at = target_of(backups, member.data / "pg_wal", time.time())
    spare = max(SPARE_BYTES, reserve_bytes(WORK))
    needed, free = backup["info"]["size"] * (1 + SPARE_SHARE) + spare, shutil.disk_usage(WORK).free
    if free < needed:
        raise HostError(f"{needed / 1e9:.0f} GB of disk are needed, and {free / 1e9:.0f} GB are free")
    if (wait := at + ARCHIVED_SECONDS - time.time()) > 0:
        place.note(phase="waiting")
        time.sleep(wait)  # a standby cannot see what the primary has archived
    target = datetime.fromtimestamp(int(at), UTC).strftime("%Y-%m-%d %H:%M:%S+00")
    return RestoreOrder(id, target, backup["label"], "latest", repository.number)


def target_of(backups: Sequence[Backup], wal: Path, now: float) -> tuple[Backup, float]:
    """The backup and the time to restore. With only a new backup, the time is the present."""
    usable = list(takewhile(lambda backup: not is_undone(backup, wal), reversed(backups)))
    if not usable:
        raise HostError(f"there is no backup {'since the last restore' if backups else 'yet'}")
    latest = now - ARCHIVED_SECONDS
    for backup in usable:
        if (earliest := backup["timestamp"]["stop"] + 1) < latest:
            return backup, random.uniform(earliest, latest)  # noqa: S311 - no secret
    return usable[0], now + 1


def is_undone(backup: Backup, wal: Path) -> bool:
    """Whether a restore went back to before this backup, going by the latest history file in `wal`."""
    history, timeline = History.of_member(wal), timeline_of(backup["archive"]["stop"])
    return timeline < history.timeline and not history.contains(timeline, position_of(backup["lsn"]["stop"]))


def is_mine(place: Place) -> bool:
    """Whether this host runs the scheduled drill. One standby does, or a member without standbys."""
    result = capture(
        ["patronictl", "--config-file", str(SETTINGS), "list", "--format=json"], check=True, timeout=60
    )
    members = json.loads(result.stdout)
    standbys = sorted(member["Member"] for member in members if member["State"] == "streaming")
    return bool(place.patroni["name"] == (standbys or [members[0]["Member"]])[-1])


def check(place: Place, order: RestoreOrder, marker_seconds: int) -> None:
    """Raises HostError if the restored database is not what it was at the target time."""
    target = datetime.fromisoformat(order.target).timestamp()
    marked = float(psql(place, place.socket, MARK) or 0)
    # A failover takes up to half a minute, and the timer may wait for a busy host.
    oldest = target - 3 * marker_seconds
    if not oldest <= marked <= target:
        marker_time = datetime.fromtimestamp(marked, UTC)
        raise HostError(
            f"restored to {order.target}, but its marker is from {marker_time:%Y-%m-%d %H:%M:%S} UTC"
        )
    result = capture([
            str(place.programs / "pg_amcheck"), f"--host={place.socket}", "--all", "--install-missing",
            "--no-strict-names", f"--jobs={max(1, len(os.sched_getaffinity(0)) // 2)}",
        ], timeout=CHECK_SECONDS + host.size_of(place.data) / CHECK_BYTES_PER_SECOND)  # fmt: skip
    if result.returncode:
        lines = (result.stdout + result.stderr).strip().splitlines()
        raise HostError(f"pg_amcheck: {lines[0] if lines else result.returncode}")


def publish(started: float, size: int, order: RestoreOrder | None, error: str = "") -> None:
    """Keeps the last good result beside a later failure."""
    before = _results()
    result = {
        "at": round(time.time()),
        "seconds": round(time.time() - started),
        "bytes": size,
        "target": order.target if order else "",
        "error": error,
    }
    outcome = {"proven": before["proven"], "failed": result} if error else {"proven": result, "failed": None}
    repositories = before.get("repositories", {})
    if order and not error:
        repositories |= {
            repository.name: result["at"]
            for repository in configured("")
            if repository.number == order.repository
        }
    replace(RESULT, json.dumps({**outcome, "repositories": repositories}))


def _results() -> dict[str, Any]:
    results: dict[str, Any] = json.loads(RESULT.read_text()) if RESULT.exists() else {"proven": None}
    return results
