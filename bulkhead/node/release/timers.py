"""Scheduled commands. They belong to no release: each run uses the one that is current at the time."""

from __future__ import annotations

import contextlib
import json
import pathlib
from collections.abc import Iterable
from typing import Any, NamedTuple

from bulkhead.node.release import systemd

STATE = pathlib.Path("/var/lib")


class Timer(NamedTuple):
    application: str
    name: str
    timeout_seconds: int

    @property
    def unit(self) -> str:
        """The unit that waits for the due time."""
        return f"{self.application}-timer-{self.name}.timer"

    @property
    def service(self) -> str:
        """The unit of one run."""
        return f"{self.application}-timer-{self.name}.service"

    @property
    def last_run(self) -> dict[str, Any] | None:
        """This host's record of the last run in the cluster (bulkhead/node/application/timer.py)."""
        with contextlib.suppress(OSError, ValueError):
            file = STATE / self.application / "timers" / f"{self.name}.json"
            record: dict[str, Any] = json.loads(file.read_text())
            return record
        return None


def stopped(timers: Iterable[Timer]) -> list[str]:
    """The units of the timers that are not active or not enabled."""
    units = [timer.unit for timer in timers]
    states = systemd.shown(units, "ActiveState", "UnitFileState") if units else {}
    wanted = {"ActiveState": "active", "UnitFileState": "enabled"}
    return [unit for unit in units if not wanted.items() <= states[unit].items()]


def ensure(timers: Iterable[Timer]) -> bool:
    """Enables and starts the timers. Returns whether anything changed."""
    missing = stopped(timers)
    if missing:
        systemd.systemctl("enable", "--now", *missing)
    return bool(missing)


def running(timers: Iterable[Timer]) -> list[Timer]:
    """The timers whose command runs on this host now."""
    listed = {timer.service: timer for timer in timers}
    states = systemd.shown(listed, "ActiveState", "SubState") if listed else {}
    return [
        timer
        for unit, timer in listed.items()
        if states[unit]["ActiveState"] not in ("inactive", "failed")
        and states[unit]["SubState"] != "condition"  # it waits for the end of a pause
    ]


def listing(timers: Iterable[Timer]) -> dict[str, Any]:
    all_timers = list(timers)
    busy = running(all_timers)
    states = systemd.shown([timer.unit for timer in all_timers], "ActiveState") if all_timers else {}
    return {
        timer.name: {
            "waits": states[timer.unit]["ActiveState"] == "active",
            "runs": timer in busy,
            "last": timer.last_run,
        }
        for timer in all_timers
    }
