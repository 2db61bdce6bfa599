"""This host's part in restores of the database.

    database-restore look           the clock, the disk and the backups, as JSON
    database-restore archive        brings everything up to now into the repository (on the leader)
    database-restore begin KIND --id ID --target TIME --backup LABEL --timeline N
    database-restore status KIND    the requested restore and its progress, as JSON
    database-restore remove KIND    stops a copy and deletes it
    database-restore drill --marker-seconds S [--id ID] [--scheduled] [--in-background]
    database-restore discard        deletes the data of this host's member, so that Patroni clones it
    database-restore forget         deletes what Patroni keeps in etcd about the cluster before the restore

KIND is `cluster` (in place of this host's member, while Patroni is stopped), or `copy` or `drill` (beside
it).
A restore runs as a unit of systemd, so it continues when the operator's connection ends.
"""

from __future__ import annotations

import argparse
import json
import shutil
import subprocess
import sys
import time
from typing import Any

from bulkhead.node.database_restore import drill, host, recovery
from bulkhead.node.database_restore.patroni_state import forget
from bulkhead.node.database_restore.place import CLUSTER, COPY, DRILL, KINDS, Place, Wish, make_directories
from bulkhead.node.etcd_gateway import EtcdError

PROGRAM = "/usr/local/lib/bulkhead/database-restore"
USER = "postgres"
REFUSED = 3  # exit code if nothing was changed
EXPECTED = (recovery.RestoreError, host.HostError, OSError, EtcdError, subprocess.SubprocessError)
SIMPLE = ("look", "archive", "discard", "forget")


def begin(place: Place, wish: Wish) -> int:
    """Starts the restore, or continues the same one."""
    if place.wish() == wish and (_is_active(place) or place.state().get("phase") == "recovered"):
        return 0
    return start(place, "run", place.kind, *(f"--{name}={value}" for name, value in vars(wish).items()))


def start(place: Place, *words: str) -> int:
    """Calls this program in a separate systemd unit, as PostgreSQL's user."""
    if _is_active(place):
        print(f"another restore runs on this host: {place.unit}", file=sys.stderr)
        return REFUSED
    gentle = [] if place.kind == CLUSTER else ["CPUWeight=20", "IOWeight=20"]
    properties = ["KillMode=mixed", "TimeoutStopSec=120", "WorkingDirectory=/", *gentle]
    options = [f"--unit={place.unit}", f"--uid={USER}", *(f"--property={each}" for each in properties)]
    subprocess.run(["systemd-run", "--quiet", "--collect", *options, PROGRAM, *words], check=True)
    return 0


def run(place: Place, wish: Wish) -> int:
    """Runs the restore inside its systemd unit. Returns the exit code."""
    make_directories(place)
    place.write_wish(wish)
    try:
        with _recovering(place, wish) as server:
            found = server.recover(wish.target)
            if place.kind == COPY:
                place.note(phase="recovered", **found)
                server.serve()
                return 0
        recovery.remove_recovery_settings(place)
        place.note(phase="recovered", **found)
    except EXPECTED as error:
        place.note(phase="failed", error=str(error))
        print(error, file=sys.stderr)
        return 1
    return 0


def _recovering(place: Place, wish: Wish) -> recovery.Server:
    if wish.target != recovery.END:
        place.note(phase="copying", percent=0)
        recovery.restore(place, wish)
    recovery.write_settings(place, wish)
    place.note(phase="recovering")
    return recovery.Server(place)


def run_drill(place: Place, id: str, marker_seconds: int) -> int:
    """Restores, checks, deletes the copy and publishes the result."""
    began, size, wish, error = time.time(), 0, None, ""
    shutil.rmtree(place.work, ignore_errors=True)
    make_directories(place)
    try:
        wish = drill.choose(place, id)
        place.write_wish(wish)
        with _recovering(place, wish) as server:
            server.recover(wish.target)
            place.note(phase="checking")
            drill.check(place, wish, marker_seconds)
            size = host.size_of(place.data)
    except EXPECTED as problem:
        error = str(problem)
        print(error, file=sys.stderr)
    shutil.rmtree(place.data, ignore_errors=True)
    drill.publish(began, size, wish, error)
    if wish is None:
        place.write_wish(Wish(id, "", "", ""))
    place.note(phase="failed" if error else "recovered", error=error)
    return 1 if error else 0


def status(place: Place) -> dict[str, Any]:
    wish = place.wish()
    return {"wish": vars(wish) if wish else None, "active": _is_active(place), **place.state()}


def remove(place: Place) -> None:
    subprocess.run(["systemctl", "stop", place.unit], capture_output=True, check=False)
    shutil.rmtree(place.work, ignore_errors=True)


def _is_active(place: Place) -> bool:
    return subprocess.run(["systemctl", "is-active", "--quiet", place.unit], check=False).returncode == 0


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    actions = parser.add_subparsers(dest="action", required=True)
    for action in SIMPLE:
        actions.add_parser(action)
    one = actions.add_parser("drill")
    one.add_argument("--id", default=f"timer-{time.time():.0f}")
    one.add_argument("--marker-seconds", type=int, required=True)
    one.add_argument("--scheduled", action="store_true")
    one.add_argument("--in-background", action="store_true")
    for action in ("begin", "run", "status", "remove"):
        one = actions.add_parser(action)
        one.add_argument("kind", choices=KINDS)
        if action in ("begin", "run"):
            for name in ("id", "target", "backup", "timeline"):
                one.add_argument(f"--{name}", required=True)
    options = parser.parse_args(arguments)
    if options.action in SIMPLE:
        return _simple(options.action)
    if options.action == "drill":
        place = Place.of(DRILL)
        if options.scheduled and not drill.is_mine(place):
            return 0
        if options.in_background:
            words = (f"--id={options.id}", f"--marker-seconds={options.marker_seconds}")
            return start(place, "drill", *words)
        return run_drill(place, options.id, options.marker_seconds)
    place = Place.of(options.kind)
    if options.action in ("begin", "run"):
        wish = Wish(options.id, options.target, options.backup, options.timeline)
        return (begin if options.action == "begin" else run)(place, wish)
    if options.action == "remove":
        remove(place)
        return 0
    print(json.dumps(status(place)))
    return 0


def _simple(action: str) -> int:
    place = Place.of(CLUSTER)
    try:
        if action == "look":
            print(json.dumps(host.look(place)))
        elif action == "forget":
            print(*forget(place.patroni))
        else:
            {"archive": host.archive, "discard": host.discard}[action](place)
    except EXPECTED as error:
        print(error, file=sys.stderr)
        return REFUSED
    return 0
