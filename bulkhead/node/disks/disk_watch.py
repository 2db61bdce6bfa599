"""Publishes the disk budget to writers that cannot check it themselves, and measures what uses the disk."""

from __future__ import annotations

import contextlib
import glob
import json
import os
import shutil
import socket
import threading
import time
from typing import NoReturn

from bulkhead.node.disks.budget import DISK_STATE, MEGABYTE, reserve_bytes, room_bytes
from bulkhead.node.files import replace
from bulkhead.node.processes import capture

_POLL_SECONDS = 0.5
_MEASURE_SECONDS = 30
_REPOSITORY = "/var/lib/pgbackrest"
_RESTORED_COPIES = "/var/lib/postgresql/restore/*/data"
# du counts a file once, under the first path that has it.
_USERS = {
    "volume backups": f"{_REPOSITORY}/volumes",
    "database backups": _REPOSITORY,
    "WAL": "/var/lib/postgresql/*/*/pg_wal",
    "restored copies": "/var/lib/postgresql/restore",
    "databases": "/var/lib/postgresql",
    "uploads": "/var/lib/garage",
    "the mirror of the uploads": "/var/lib/bulkhead-uploads*",
    "volumes": "/srv/volumes",
    "releases": "/srv",
    "builds": "/var/lib/bulkhead-build*",
    "request buffers": "/var/lib/request-buffer*",
    "queues": "/var/lib/rabbitmq",
    "metrics": "/var/lib/prometheus",
    "logs": "/var/log",
    "temporary files": "/var/tmp",  # noqa: S108 - only measured
}


def _publish() -> None:
    if os.path.exists(_REPOSITORY):
        space = {
            "free": shutil.disk_usage(_REPOSITORY).free,
            "reserve": reserve_bytes(_REPOSITORY),
            # Old backups then expire early. Whoever has restored a copy is about to need them.
            "is_short": _is_filling_up(_REPOSITORY) and not glob.glob(_RESTORED_COPIES),
        }
        replace(DISK_STATE / "config", json.dumps(space))  # restic's server serves only a file of this name
    for path in glob.glob("/run/request-queue*/admin.sock"):
        # Half, because the application may store its own copy of each upload.
        megabytes = room_bytes("/var/lib/request-buffer") // 2 // MEGABYTE
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as queue:  # it may be restarting
            queue.settimeout(1)
            queue.connect(path)
            queue.sendall(f"experimental-mode on;set var proc.room int({megabytes})\n".encode())
            queue.makefile().read()


def _usage() -> dict[str, dict[str, int]]:
    """The bytes of each user, by the number of its device. Only for file systems that are filling up."""
    paths = {
        path: user for user, pattern in _USERS.items() for path in glob.glob(pattern) if _is_filling_up(path)
    }
    usage: dict[str, dict[str, int]] = {}
    if paths:
        command = [
            "nice",
            "ionice",
            "-c3",
            "du",
            "--summarize",
            "--one-file-system",
            "--block-size=1",
            *paths,
        ]
        for size, path in (line.split("\t", 1) for line in capture(command).stdout.splitlines()):
            users = usage.setdefault(str(os.stat(path).st_dev), {})
            users[paths[path]] = users.get(paths[path], 0) + int(size)
    return usage


def _is_filling_up(path: str) -> bool:
    """Earlier than `status` and the alerts report it."""
    disk = shutil.disk_usage(path)
    return disk.free - reserve_bytes(path) < disk.total / 4


def _measure() -> NoReturn:
    while True:
        started = time.monotonic()
        with contextlib.suppress(OSError):  # a directory has just been removed
            replace(DISK_STATE / "usage.json", json.dumps(_usage()))
        time.sleep(max(_MEASURE_SECONDS, 20 * (time.monotonic() - started)))  # du reads every inode


def main(_arguments: list[str]) -> NoReturn:
    threading.Thread(target=_measure, daemon=True).start()
    while True:
        with contextlib.suppress(FileNotFoundError):  # a converge is still installing a service
            _publish()
        time.sleep(_POLL_SECONDS)  # polling interval
