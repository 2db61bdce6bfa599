"""Keeps the last run of each entry of `celery beat` in etcd, so that a new host restarts no interval.

It runs in the release's own Python. Stored releases call install() too (bulkhead_startup.py).
"""

from __future__ import annotations

import os
import time
from datetime import datetime
from typing import Any

from bulkhead.node.etcd_gateway import encode
from bulkhead.node.lease import RENEW_SECONDS, Members, put

PROGRAMS, DIRECTORY = "BULKHEAD_PROGRAMS", "BULKHEAD_LAST_RUNS"  # variables that process.py sets


class PatientMembers(Members):
    def call(self, path: str, /, **body: Any) -> dict[str, Any]:
        """Waits for etcd. If that takes long, the lease's holder stops this process."""
        while True:
            try:
                return super().call(path, **body)
            except OSError:
                time.sleep(RENEW_SECONDS)  # polling interval


def install(beat: Any) -> None:
    """Extends the default scheduler of the module `celery.beat`, which has only a local file."""
    members, directory = PatientMembers(os.environ), os.environ[DIRECTORY]
    setup_schedule, reserve = beat.PersistentScheduler.setup_schedule, beat.PersistentScheduler.reserve

    def save(entry: Any) -> None:
        members.call("kv/put", **put(f"{directory}{entry.name}", entry.last_run_at.isoformat()))

    def setup_with_last_runs(scheduler: Any) -> None:
        setup_schedule(scheduler)
        stored = members.read(directory)
        for name, entry in scheduler.schedule.items():
            if name in stored:
                last_run = datetime.fromisoformat(stored.pop(name)[0])
                entry.last_run_at = last_run.astimezone(entry.last_run_at.tzinfo)
            else:
                save(entry)  # its first interval has started
        for name in stored:
            members.call("kv/deleterange", key=encode(f"{directory}{name}"))

    def reserve_and_save(scheduler: Any, entry: Any) -> Any:
        """Celery sends the task afterwards, so no other host repeats it."""
        reserved = reserve(scheduler, entry)
        save(reserved)
        return reserved

    beat.PersistentScheduler.setup_schedule = setup_with_last_runs
    beat.PersistentScheduler.reserve = reserve_and_save
