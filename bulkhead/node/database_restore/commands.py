"""This host's part in restores of the database.

    database-restore look           the clock, the disk and the backups, as JSON
    database-restore source TIME    the repository, backup and timeline for a time or for `end`, as JSON
    database-restore survey         how far this member and the archive reach, as JSON
    database-restore archive        archives all WAL up to now (on the primary)
    database-restore read-ids       locks clients out, and prints the sequences' values (on the primary)
    database-restore keep-ids ID    stores that output for the restore with this id
    database-restore finish-stop    waits until PostgreSQL has stopped, and archives its last WAL
    database-restore begin KIND --id ID --target TIME --backup LABEL --timeline N [--repository N] [--fence]
    database-restore status KIND    the requested restore and its progress, as JSON
    database-restore remove KIND    stops a copy and deletes it
    database-restore drill --marker-seconds S [--id ID] [--scheduled] [--in-background]
    database-restore discard [--force]   deletes the data of this host's member, so that Patroni clones it
    database-restore forget         deletes what Patroni keeps in etcd about the cluster before the restore
        [--exclusive]               also keeps members that the restore could not stop from being promoted
    database-restore may-bootstrap [--all-empty]   refuses if a new database would replace one with backups
    database-restore adopt          makes the repositories accept a new database (on the primary)

KIND is `cluster` (in place of this host's member, while Patroni is stopped), or `copy` or `drill` (beside
it). A restore runs as a systemd unit, so it continues if the operator's connection drops.
"""

from __future__ import annotations

import argparse
import dataclasses
import json
import os
import pwd
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Any

from bulkhead.node import launch
from bulkhead.node.database_restore import bootstrap, catalog, drill, host, ids, recovery, survivor
from bulkhead.node.database_restore.patroni_state import forget
from bulkhead.node.database_restore.place import (
    CLUSTER,
    COPY,
    DRILL,
    KINDS,
    NO_BACKUP,
    Place,
    RestoreOrder,
    create_directories,
)
from bulkhead.node.database_restore.reconcile import reconcile
from bulkhead.node.errors import REFUSED
from bulkhead.node.etcd_gateway import EtcdError
from bulkhead.node.postgres_backup.repository import BackupError
from bulkhead.node.postgres_backup.timelines import number_of

PROGRAM = "/usr/local/lib/bulkhead/database-restore"
USER = "postgres"
EXPECTED = (
    recovery.RestoreError,
    host.HostError,
    BackupError,
    OSError,
    EtcdError,
    subprocess.SubprocessError,
)
SIMPLE = (
    *("look", "source", "survey", "archive", "read-ids", "keep-ids", "finish-stop"),
    *("discard", "forget", "may-bootstrap", "adopt"),
)


def begin(place: Place, order: RestoreOrder) -> int:
    """Starts the restore, or continues the same one."""
    if place.order() == order and (_is_active(place) or place.state().get("phase") == "recovered"):
        return 0
    options = [f"--{name}={value}" for name, value in vars(order).items() if name != "fence"]
    return start(place, "run", place.kind, *options, *(["--fence"] if order.fence else []))


def start(place: Place, *arguments: str) -> int:
    """Calls this program in a separate systemd unit, as PostgreSQL's user."""
    if _is_active(place):
        print(f"another restore is running on this host: {place.unit}", file=sys.stderr)
        return REFUSED
    low_priority = [] if place.kind == CLUSTER else ["CPUWeight=20", "IOWeight=20"]
    properties = ["KillMode=mixed", "TimeoutStopSec=120", "WorkingDirectory=/", *low_priority]
    options = [f"--unit={place.unit}", f"--uid={USER}", *(f"--property={setting}" for setting in properties)]
    command = [*launch.command(PROGRAM), *arguments]
    subprocess.run(["systemd-run", "--quiet", "--collect", *options, *command], check=True)
    return 0


def run(place: Place, order: RestoreOrder) -> int:
    """Runs the restore inside its systemd unit. Returns the exit code."""
    create_directories(place)
    place.write_order(order)
    try:
        with _recovered(place, order) as (server, result):
            if place.kind == COPY:
                place.note(phase="recovered", **result)
                server.serve()
                return 0
            if order.backup != NO_BACKUP:
                result |= reconcile(place)
            ids.advance(place, order)
        recovery.remove_recovery_settings(place)
        _join_archive(place, order)
        place.note(phase="recovered", **result)
    except EXPECTED as error:
        place.note(phase="failed", error=str(error))
        print(error, file=sys.stderr)
        return 1
    return 0


@contextmanager
def _recovered(place: Place, order: RestoreOrder) -> Iterator[tuple[recovery.Server, dict[str, Any]]]:
    """PostgreSQL at the target time, and what its log says about the recovery."""
    if order.backup != NO_BACKUP:
        place.note(phase="copying", percent=0)
        recovery.restore(place, order)
    recovery.write_settings(place, order)
    place.note(phase="recovering")
    with recovery.Server(place) as server:
        try:
            result = server.recover(order.target)
        except recovery.ArchiveEndsError as error:
            if not _is_at_end(place, order):
                raise
            last = {"last_commit": error.last_commit} if error.last_commit else {}
        else:
            yield server, result
            return
    # Nothing was committed between the target time and the end of its timeline.
    recovery.write_settings(place, dataclasses.replace(order, target=recovery.END))
    with recovery.Server(place) as server:
        yield server, {**last, **server.recover(recovery.END)}


def _is_at_end(place: Place, order: RestoreOrder) -> bool:
    """Whether recovery has read all WAL of the target time, and did not stop at a gap or an error."""
    at = datetime.fromisoformat(order.target).timestamp()
    source = catalog.Catalog.read(place.stanza).source(at)
    read = number_of(place.state().get("segment", "")) or 0
    return source is not None and source.reaches(at) and read >= source.last_segment


def _join_archive(place: Place, order: RestoreOrder) -> None:
    """The new timeline's history must be in the repository, or a later recovery takes the same number."""
    system_id = host.system_id(place)
    catalog.take_over(place.stanza, place.data, system_id, fence=order.fence)
    try:
        catalog.send_waiting(place.stanza, place.data, system_id)
    except BackupError as error:  # PostgreSQL archives it when the repository has room again
        print(error, file=sys.stderr)


def run_drill(place: Place, id: str, marker_seconds: int) -> int:
    """Restores, checks, deletes the copy and publishes the result."""
    started, size, order, error = time.time(), 0, None, ""
    shutil.rmtree(place.work, ignore_errors=True)
    create_directories(place)
    try:
        order = drill.choose(place, id)
        place.write_order(order)
        with _recovered(place, order):
            place.note(phase="checking")
            drill.check(place, order, marker_seconds)
            size = host.size_of(place.data)
    except EXPECTED as problem:
        error = str(problem)
        print(error, file=sys.stderr)
    shutil.rmtree(place.data, ignore_errors=True)
    drill.publish(started, size, order, error)
    if order is None:
        place.write_order(RestoreOrder(id, "", "", ""))
    place.note(phase="failed" if error else "recovered", error=error)
    return 1 if error else 0


def status(place: Place) -> dict[str, Any]:
    order = place.order()
    return {"wish": vars(order) if order else None, "active": _is_active(place), **place.state()}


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
    actions.choices["source"].add_argument("target")
    actions.choices["keep-ids"].add_argument("id")
    actions.choices["forget"].add_argument("--exclusive", action="store_true")
    actions.choices["discard"].add_argument("--force", action="store_true")
    actions.choices["may-bootstrap"].add_argument("--all-empty", action="store_true")
    subparser = actions.add_parser("drill")
    subparser.add_argument("--id", default=f"timer-{time.time():.0f}")
    subparser.add_argument("--marker-seconds", type=int, required=True)
    subparser.add_argument("--scheduled", action="store_true")
    subparser.add_argument("--in-background", action="store_true")
    for action in ("begin", "run", "status", "remove"):
        subparser = actions.add_parser(action)
        subparser.add_argument("kind", choices=KINDS)
        if action in ("begin", "run"):
            for name in ("id", "target", "backup", "timeline"):
                subparser.add_argument(f"--{name}", required=True)
            subparser.add_argument("--repository", type=int, default=0)
            subparser.add_argument("--fence", action="store_true")
    options = parser.parse_args(arguments)
    if options.action in SIMPLE:
        return _simple(options)
    if options.action == "drill":
        place = Place.of(DRILL)
        if options.scheduled and not drill.is_mine(place):
            return 0
        if options.in_background:
            drill_arguments = (f"--id={options.id}", f"--marker-seconds={options.marker_seconds}")
            return start(place, "drill", *drill_arguments)
        return run_drill(place, options.id, options.marker_seconds)
    place = Place.of(options.kind)
    if options.action in ("begin", "run"):
        order = RestoreOrder(
            **{field.name: getattr(options, field.name) for field in dataclasses.fields(RestoreOrder)}
        )
        return (begin if options.action == "begin" else run)(place, order)
    if options.action == "remove":
        remove(place)
        return 0
    print(json.dumps(status(place)))
    return 0


def _become_postgres() -> None:
    if os.getuid() == 0:
        user = pwd.getpwnam(USER)
        os.initgroups(USER, user.pw_gid)
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
        os.environ["HOME"] = user.pw_dir
    os.chdir("/")


def _simple(options: argparse.Namespace) -> int:
    _become_postgres()
    place = Place.of(CLUSTER)
    try:
        match options.action:
            case "look":
                print(json.dumps(host.inspect(place)))
            case "source":
                is_end = options.target == recovery.END
                at = None if is_end else datetime.fromisoformat(options.target).timestamp()
                print(json.dumps(catalog.Catalog.read(place.stanza).report(at)))
            case "survey":
                print(json.dumps(survivor.survey(place)))
            case "archive":
                host.archive(place)
            case "read-ids":
                print(ids.read(place))
            case "keep-ids":
                ids.keep(place, options.id, sys.stdin.read())
            case "finish-stop":
                host.finish_stop(place)
            case "discard":
                host.discard(place, force=options.force)
            case "forget":
                timeline = host.control(place)["Latest checkpoint's TimeLineID"] if options.exclusive else 0
                print(*forget(place.patroni, host.system_id(place), int(timeline)))
            case "may-bootstrap":
                if objection := bootstrap.objection(place, all_empty=options.all_empty):
                    raise host.HostError(objection)
            case "adopt":
                print(*bootstrap.adopt(place))
    except EXPECTED as error:
        print(error, file=sys.stderr)
        return REFUSED
    return 0
