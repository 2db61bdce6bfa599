"""This host's part in the backups of volumes (role volume_backup).

The service volume-backup@WORD calls it with one of these actions:

    due            backs up each volume whose backup is due; a timer starts it every few minutes
    missing        backs up to each backup host that has no repository; a timer starts it every minute
    now, now-ID    backs up all volumes, or one
    accept-ID      backs up one volume, and marks the snapshot as good although most files are gone
    restore        runs the restore that `begin` requested
    drill          restores a sample of each volume, checks it, and deletes it again

Operations call it with these:

    look           the volumes and their backups, as JSON
    begin ORDER    starts a restore (restoring.py has the fields of this JSON)
    status         the restore's progress, and the backups, as JSON
    place          replaces the live directory with the restored one
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys

from bulkhead.node.errors import REFUSED
from bulkhead.node.processes import capture
from bulkhead.node.volume_backup import back_up, drill, restoring, settings, state
from bulkhead.node.volume_backup.restic import ResticError

UNIT = "volume-backup@restore.service"
ACTIONS = ("due", "missing", "now", "restore", "drill", "look", "begin", "status", "place")
EXPECTED = (ResticError, back_up.VolumeError, OSError, subprocess.SubprocessError)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="volume-backup", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("action", type=_action)
    parser.add_argument("order", nargs="?")
    options = parser.parse_args(arguments)
    os.umask(0o027)
    try:
        return _dispatch(options.action, options.order)
    except EXPECTED as error:
        print(error, file=sys.stderr)
        # A converge may move the backups to another host as a timer fires. The unit would stay failed.
        has_moved = options.action in ("due", "missing", "drill") and not settings.FILE.exists()
        return 0 if has_moved else REFUSED


def _action(text: str) -> str:
    if text in ACTIONS or text.startswith(("now-", "accept-")):
        return text
    raise argparse.ArgumentTypeError(f"not one of {', '.join(ACTIONS)}, now-VOLUME, accept-VOLUME")


def _dispatch(command: str, order: str | None) -> int:
    config = settings.load()
    if command == "look":
        print(json.dumps(restoring.inspect(config)))
    elif command == "begin":
        return begin(str(order))
    elif command == "status":
        restored = {**state.read(restoring.STATE), "active": _is_active()}
        volumes = {volume.id: state.read(volume.id) for volume in config.volumes}
        print(json.dumps({"restore": restored, "volumes": volumes}))
    elif command == "place":
        restoring.become(config.user)
        print(restoring.place(config, restoring.order()))
    elif command == "restore":
        return restore(config)
    elif command == "missing":
        back_up.replace_missing(config)
    elif command == "drill":
        drill.drill(config)
    else:
        _back_up(config, command)
    # `bulkhead status` reports errors of backups and drills. A failed unit would be a second finding.
    return 0


def _back_up(config: settings.Settings, command: str) -> None:
    action, _, id = command.partition("-")
    with state.locked(wait=action != "due") as acquired:
        if not acquired:
            return
        if action == "due":
            back_up.due(config)
            return
        for volume in config.volumes:
            if id in ("", volume.id):
                back_up.back_up(config, volume, volume.stores, accept_deletions=action == "accept")


def begin(order: str) -> int:
    """Starts the restore, or continues the same one."""
    request = json.loads(order)
    if _is_active():
        if state.read(restoring.STATE).get("order") == request:
            return 0
        print("another restore is running on this host", file=sys.stderr)
        return REFUSED
    before = state.read(restoring.STATE)
    merging = before.get("order") == request and before.get("phase") != "done" and before.get("merging")
    kept = before if merging else {}
    state.DIRECTORY.mkdir(exist_ok=True)  # a new host's service may not have run yet
    state.write(restoring.STATE, **{**kept, "order": request, "phase": "starting"})
    subprocess.run(["systemctl", "start", "--no-block", UNIT], check=True)
    return 0


def _is_active() -> bool:
    command = ["systemctl", "show", "--property=ActiveState", "--value", UNIT]
    active_state = capture(command, check=True).stdout.strip()
    return active_state in ("activating", "active", "deactivating")


def restore(configuration: settings.Settings) -> int:
    try:
        restoring.restore(configuration, restoring.order())
    except EXPECTED as error:
        state.note(restoring.STATE, phase="failed", error=str(error))
        print(error, file=sys.stderr)
        return 1
    state.note(restoring.STATE, phase="done")
    return 0
