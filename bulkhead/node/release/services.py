"""Services of the application on this host, and the waits until they are ready."""

from __future__ import annotations

import contextlib
import os
import pathlib
import signal
import time
from collections.abc import Iterable
from typing import Any

from bulkhead.node.application.gates import ACCEPTING, CONSUMES, LOADED
from bulkhead.node.errors import Refusal
from bulkhead.node.release import journal, systemd
from bulkhead.node.waiting import attempts

# The parts of a host that a deploy switches at different times.
WORKERS, POOLS = PARTS = ("workers", "pools")
ACCEPT_SECONDS = 30
GATE_POLL_SECONDS = 0.05
_DEFAULT_DEADLINE_SECONDS = 120  # of the role gunicorn. Whoever changes it expects a slow start


class Service:
    """A part of the application that runs as one systemd instance for each release."""

    kind = ""
    part = WORKERS
    has_gate = False  # it can run without taking work
    competes = False  # without a gate or a lease, it would take work from the next release

    def __init__(self, application: str, name: str, settings: dict[str, Any], role: dict[str, Any]) -> None:
        self.name = name
        self.settings = settings
        self.role = role  # the role's settings, which its services share
        self.prefix = f"{application}-{name}"
        self.runtime = pathlib.Path("/run") / application / name
        self.start_deadline_seconds = settings["start_deadline_seconds"]
        self.drain_deadline_seconds = settings["drain_deadline_seconds"]

    @property
    def drains(self) -> bool:
        """Whether a drained host stops it."""
        return self.part == WORKERS

    def unit(self, release: str) -> str:
        return f"{self.prefix}@{release}.service"

    def check_ready(self, _release: str, properties: systemd.Properties) -> tuple[bool, str]:
        """Whether it is ready, and why not. It notifies systemd; a queue's worker does so once it is
        connected."""
        status = properties["StatusText"] or "it has sent no status yet"
        state = properties["ActiveState"]
        return state == "active", f"{state}/{properties['SubState']}: {status}"

    def check_loaded(self, release: str, _properties: systemd.Properties) -> tuple[bool, str]:
        """Whether a pool has imported the application."""
        return pathlib.Path(f"{self.runtime}@{release}/{LOADED}").exists(), "the application has not loaded"

    def is_accepting(self, _release: str) -> bool:
        return True

    def reload(self, release: str) -> str:
        """Services read their environment when they start. Other hosts take the work meanwhile."""
        unit = self.unit(release)
        systemd.systemctl("stop", unit)
        systemd.systemctl("start", "--no-block", unit)
        wait_ready([self], release)
        return "reloaded"


class Pool(Service):
    kind = "pools"
    part = POOLS
    has_gate = True

    def check_ready(self, release: str, properties: systemd.Properties) -> tuple[bool, str]:
        # Its socket also accepts connections while no process serves them, for example during a restart.
        if properties["ActiveState"] != "active":
            return super().check_ready(release, properties)
        # Most calls of this program need no HTTP, and importing it would dominate their run time.
        from bulkhead.node.application import readiness

        return readiness.check(self.role, f"{self.runtime}@{release}.ready.sock")

    def is_accepting(self, release: str) -> bool:
        return pathlib.Path(f"{self.runtime}@{release}/{ACCEPTING}").exists()

    def reload(self, release: str) -> str:
        return reload_workers(self, self.unit(release))


class Queue(Service):
    kind = "queues"
    has_gate = True

    def __init__(self, application: str, name: str, settings: dict[str, Any], role: dict[str, Any]) -> None:
        super().__init__(application, f"queue-{name}", settings, role)
        self.name = name

    def is_accepting(self, release: str) -> bool:
        unit = self.unit(release)
        return systemd.shown([unit], "StatusText")[unit]["StatusText"].startswith(CONSUMES)


class Beat(Service):
    kind = "beat"


class Process(Service):
    """One copy of a long-running command."""

    kind = "processes"
    competes = True

    def __init__(self, application: str, name: str, settings: dict[str, Any], role: dict[str, Any]) -> None:
        super().__init__(application, f"process-{name}", settings, role)
        self.name = name

    def reload(self, release: str) -> str:
        """Its command may have changed for the next release, so it may fail in this one."""
        try:
            return super().reload(release)
        except Refusal as error:
            return f"{error}\nrestarted"


class Single(Process):
    """A command that runs once in the cluster. Every worker host has the program that may run it."""

    kind = "singles"
    competes = False

    def check_ready(self, release: str, properties: systemd.Properties) -> tuple[bool, str]:
        """Whether the command runs, here or on another host. It cannot run beside the previous release, so a
        switch checks again once that has stopped."""
        from bulkhead.node.application.process import RUNS, standby_behind  # which loads HTTP, as above

        ready, detail = super().check_ready(release, properties)
        before = standby_behind(properties["StatusText"])
        if before:
            unit = self.unit(before)
            ready = ready and systemd.shown([unit], "ActiveState")[unit]["ActiveState"] == "active"
        return ready and properties["StatusText"].endswith(RUNS), detail


class Ssh(Service):
    """Serves sshd's lookups. SSH sessions belong to no release, and this program never closes them."""

    kind = "ssh"
    part = POOLS


TYPES: tuple[type[Service], ...] = (Pool, Queue, Beat, Process, Single, Ssh)
KINDS = tuple(type_.kind for type_ in TYPES)


def wait_ready(services: Iterable[Service], release: str, *, only_loaded: bool = False) -> None:
    started = time.monotonic()
    waiting = list(services)
    earlier_restarts: dict[str, int] = {}  # they may have had another cause, such as the old settings
    exceptions = {
        service: journal.RepeatedException(service.unit(release))
        for service in waiting
        if isinstance(service, Pool) and service.start_deadline_seconds == _DEFAULT_DEADLINE_SECONDS
    }
    while waiting:
        units = [service.unit(release) for service in waiting]
        properties = systemd.shown(units, "ActiveState", "SubState", "StatusText", "NRestarts")
        for service in list(waiting):
            unit = service.unit(release)
            check = service.check_loaded if only_loaded else service.check_ready
            ready, detail = check(release, properties[unit])
            if ready:
                waiting.remove(service)
                name = unit.removesuffix(".service").partition("-")[2]
                print(f"{name} ready after {time.monotonic() - started:.1f} s", flush=True)
                continue
            elapsed = time.monotonic() - started
            deadline = service.start_deadline_seconds
            restarts = int(properties[unit]["NRestarts"])
            restarts -= earlier_restarts.setdefault(unit, restarts)
            if restarts >= 2:
                reason = f"it exited {restarts} times"
            elif elapsed > deadline:
                reason = f"not ready within {deadline} s"
            elif service in exceptions and " returned 500" in detail and exceptions[service].is_certain():
                reason = "it keeps raising the same exception"
            else:
                continue
            raise Refusal(
                f"{unit}: release {release} is refused: {reason}; {detail}\n{journal.last_output(unit)}"
            )
        if waiting:
            time.sleep(systemd.POLL_SECONDS)  # polling interval


def wait_accepting(services: Iterable[Service], release: str) -> None:
    """Waits until each pool accepts on its shared socket, and each queue's worker consumes."""
    closed = list(services)
    for _ in attempts(seconds=ACCEPT_SECONDS, poll_seconds=GATE_POLL_SECONDS):
        if not (closed := [service for service in closed if not service.is_accepting(release)]):
            return
    unit = closed[0].unit(release)
    raise Refusal(f"{unit}: release {release} is ready, but takes no work\n{journal.last_output(unit)}")


def reload_workers(pool: Pool, unit: str) -> str:
    """Start new workers beside the old ones, which finish their requests. Returns what was done."""
    properties = systemd.shown([unit], "MainPID", "ActiveState")[unit]
    main = properties["MainPID"]
    # Between restarts it has no process (0 would mean this program's own group), and one that is starting
    # would die of the signal: start it now.
    if main == "0" or properties["ActiveState"] != "active":
        systemd.systemctl("restart", unit)
        return "restarted"
    old = children(main)
    os.kill(int(main), signal.SIGHUP)
    seconds = pool.drain_deadline_seconds + pool.start_deadline_seconds
    for _ in attempts(seconds=seconds, poll_seconds=systemd.POLL_SECONDS):
        workers = children(main)
        if workers and not old & workers:
            return "reloaded"
        if not workers and systemd.systemctl("is-active", unit, check=False) != "active\n":
            break
    raise Refusal(f"{unit} did not come back from its reload\n{journal.last_output(unit)}")


def children(pid: str) -> set[str]:
    with contextlib.suppress(FileNotFoundError):
        return set(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split())
    return set()
