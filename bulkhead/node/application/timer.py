"""Runs a command of application.timers if it is due and no other host has started it.

systemd calls this at the same moment on every worker host. A run is claimed in etcd under its due time, and a
lease keeps the next run from overlapping it.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import pathlib
import sys
import time
from typing import Any, Literal

from bulkhead.node.application.command import Command, describe_exit, program_of
from bulkhead.node.application.schedule import parse_schedule
from bulkhead.node.etcd_gateway import EtcdError
from bulkhead.node.files import replace
from bulkhead.node.instance import SUFFIX
from bulkhead.node.lease import RENEW_SECONDS, Lease, LostError, Members, here, put, unchanged
from bulkhead.node.waiting import retry

SETTINGS_FILE = f"/etc/bulkhead/release{SUFFIX}.d/timers.json"
# A call that comes later than this was not caused by the due time: the cluster was down, or the timer is new.
LATE_SECONDS = 30
# Between SIGTERM at the time limit and SIGKILL.
KILL_SECONDS = 10

Record = dict[str, Any]  # of the last run: due, host, release, began, and once finished: seconds, code
Decision = Literal["run", "done", "busy", "missed"]


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="timer", description=__doc__)
    parser.add_argument("name", help="a name in application.timers")
    name = parser.parse_args(arguments).name
    entries = json.loads(pathlib.Path(SETTINGS_FILE).read_text())["timers"]
    entry = next((timer for timer in entries if timer["name"] == name), None)
    if entry is None:
        sys.exit(f"{SETTINGS_FILE} has no timer {name!r}: converge this host again")
    # systemd has resolved the link to the current release when it entered the directory.
    release = pathlib.Path.cwd().parent
    os.environ["RELEASE_ID"] = release.name
    os.environ["PATH"] = f"{release}/venv/bin:/usr/local/bin:/usr/bin:/bin"
    return Run(entry, Members(os.environ)).run()


def decide(
    record: Record | None, holder: Record | None, due: int, now: float, timing: str, *, catch_up: bool
) -> Decision:
    """`record`: the last run of any host. `holder`: the host that runs the command now."""
    if record is not None and record["due"] >= due:
        return "done"
    if holder is not None:
        return "busy"
    if now - due <= LATE_SECONDS:
        return "run"
    # If the schedule has changed, it is unknown whether the cluster was up at the due time.
    return "run" if catch_up and record is not None and record["timing"] == timing else "missed"


class Run:
    def __init__(self, entry: dict[str, Any], members: Members) -> None:
        self._entry = entry
        self._members = members
        self._directory = f"{members.prefix}timers/{entry['name']}/"
        self._lease = Lease(members, f"{self._directory}holder")
        self._schedule = parse_schedule(entry.get("cron"), entry.get("every_seconds"))
        self._timing = str(entry.get("cron") or entry["every_seconds"])
        waiting = pathlib.Path(os.environ["STATE_DIRECTORY"]) / f"{entry['name']}.waiting"
        # Its unit waits for the end of a pause for a migration. That does not make the run late.
        self._paused_seconds = time.time() - waiting.stat().st_mtime if waiting.exists() else 0

    def run(self) -> int:
        """The command's exit code; 0 if it is not this host's turn."""
        program_of(self._entry["command"], os.environ)
        due = self._schedule.last_due(time.time() - self._paused_seconds)
        try:
            record = retry(
                lambda: self._claim(due),
                (OSError, EtcdError),
                seconds=LATE_SECONDS,
                poll_seconds=RENEW_SECONDS,
            )
        except (OSError, EtcdError) as error:
            sys.exit(f"the command was not run, because etcd does not respond: {error}")
        if record is None:
            return 0
        try:
            return self._execute(record)
        finally:
            self._lease.give_up()

    def _claim(self, due: int) -> Record | None:
        """The record of a run that this host has claimed, or None."""
        while True:
            keys = self._members.read(self._directory)
            record, revision = keys.get("run", (None, 0))
            holder = keys.get("holder", (None, 0))[0]
            if record is not None:
                self._save(record)
            now, catch_up = time.time() - self._paused_seconds, self._entry["missed"] == "catch_up"
            decision = decide(record, holder, due, now, self._timing, catch_up=catch_up)
            if decision == "busy":
                print(f"skipping this run: the previous one is still running on {holder['host']}", flush=True)
            if decision != "run":
                return None
            key = f"{self._directory}run"
            claimed = {**here(), "due": due, "timing": self._timing, "began": time.time()}
            if self._lease.take(here(), conditions=[unchanged(key, revision)], puts={key: claimed}):
                self._save(claimed)
                return claimed

    def _execute(self, record: Record) -> int:
        timeout = self._entry["timeout_seconds"]
        command = Command(self._entry["command"], os.environ)

        def supervise(seconds: float) -> None:
            if seconds > timeout:
                command.end()
            if seconds > timeout + KILL_SECONDS:
                command.kill()
            self._keep_lease()

        code = command.wait(supervise)
        seconds = round(time.time() - record["began"], 1)
        outcome = describe_exit(code) + (f", at its limit of {timeout} s" if seconds > timeout else "")
        print(f"the command {outcome} after {seconds:g} s", flush=True)
        finished = {**record, "seconds": seconds, "code": code, "said": outcome}
        self._save(finished)
        with contextlib.suppress(OSError, EtcdError):  # then the other hosts show that it was interrupted
            self._members.call("kv/put", **put(f"{self._directory}run", finished))
        return code if code >= 0 else 1

    def _keep_lease(self) -> None:
        """Renews the lease. If that fails, the command continues: no host repeats this run, and only the next
        one may overlap."""
        try:
            self._lease.renew()
        except LostError:
            with contextlib.suppress(OSError, EtcdError):
                self._lease.take(here())
        except (OSError, EtcdError):
            pass

    def _save(self, record: Record) -> None:
        """Saves the record for `release list`, which must work without etcd."""
        replace(
            pathlib.Path(os.environ["STATE_DIRECTORY"]) / f"{self._entry['name']}.json", json.dumps(record)
        )
