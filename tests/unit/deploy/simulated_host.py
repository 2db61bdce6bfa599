"""A host for the release program: real files, and a model of systemd and of the gated services."""

from __future__ import annotations

import fnmatch
import grp
import itertools
import json
import os
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from bulkhead.node.application.gates import CONSUMES
from bulkhead.node.application.service_environment import read, text_of
from bulkhead.node.release import (
    commands,
    host,
    instances,
    journal,
    marks,
    rollout,
    services,
    settings,
    systemd,
)

OLD, NEW = "a" * 12, "b" * 12
NAMES = {"pools": ["web", "api"], "queues": ["default"], "beat": ["beat"], "processes": ["events"]}


class Killed(BaseException):
    """The release program gets SIGKILL."""


@dataclass(frozen=True)
class Instance:
    service: services.Service
    name: str
    colour: str  # a setting, as it was at the start
    invocation: int

    @property
    def version(self) -> tuple[str, str]:
        return self.name.partition("-")[0], self.colour


def coloured(colour: str) -> settings.Settings:
    return {"values": {"COLOUR": colour}, "secrets": {}, "aliases": {}}


class SimulatedHost:
    """It has both releases, and serves OLD with COLOUR=red."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.running: dict[str, Instance] = {}
        self.started: list[str] = []
        self.lease = "dead"  # the timer's state
        self.is_broken: Callable[[Instance], bool] = lambda _: False
        self.ungated: set[str] = set()  # units whose gates never close
        self.observe: Callable[[], object] = lambda: None  # called around each change
        self._counter = itertools.count()
        self._patch(directory, monkeypatch)
        (directory / "etc").mkdir()
        (directory / "etc/environment").write_text(text_of({"COLOUR": "red"}))
        (directory / "etc/environment.direct").touch()
        (directory / "etc/settings.json").write_text(json.dumps(coloured("red")))
        for received, release in enumerate((OLD, NEW)):
            (directory / "releases" / release).mkdir(parents=True)
            record = json.dumps({"sha256": "", "received": received})
            (directory / "releases" / release / "received.json").write_text(record)
        given = {"directory": directory, "environment_file": str(directory / "etc/environment")}
        given |= {"migrate": [], "migrate_deadline_seconds": 1, "groups": []}
        deadlines = {"start_deadline_seconds": 0, "drain_deadline_seconds": 0}
        role = {kind: [{"name": name, **deadlines} for name in names] for kind, names in NAMES.items()}
        self.node = host.ApplicationHost({"application": grp.getgrgid(os.getgid()).gr_name, **given}, [role])
        self.run(f"switch {OLD}")
        self.started.clear()

    def _patch(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        for name in ("run", "units/boot"):
            (directory / name).mkdir(parents=True)
        (directory / "units" / rollout.TIMER).touch()
        monkeypatch.setattr(os, "fsync", lambda _: self.observe())
        monkeypatch.setattr(host, "RUNTIME", directory / "run")
        monkeypatch.setattr(host, "LOCK_FILE", directory / "lock")
        monkeypatch.setattr(host, "DRAIN_MARK", directory / "drained")
        monkeypatch.setattr(systemd, "BOOT_LINKS", directory / "units/boot")
        monkeypatch.setattr(systemd, "systemctl", self._systemctl)
        monkeypatch.setattr(journal, "last_output", lambda _unit: "")
        monkeypatch.setattr(instances, "CLOSE_SECONDS", 0)
        monkeypatch.setattr(services, "ACCEPT_SECONDS", 0)
        monkeypatch.setattr(services.Pool, "check_ready", services.Service.check_ready)
        monkeypatch.setattr(services.Pool, "is_accepting", lambda pool, name: self.works(pool.unit(name)))

    # --- what happens to it ---

    def run(self, *lines: str) -> None:
        for line in lines:
            settings.install(self.node)
            commands.change(self.node, commands.parse_args(line.split()))

    def reboot(self) -> None:
        self.running.clear()
        self.lease = "dead"
        shutil.rmtree(self.node.runtime)
        self._systemctl("start", *(link.name for link in systemd.BOOT_LINKS.iterdir()))

    def hang_up(self, _pool: services.Pool, unit: str) -> str:
        """SIGHUP: Gunicorn loads the settings again, in the same invocation."""
        instance = self.running[unit]
        self.running[unit] = replace(instance, colour=self._colour(instance.name))
        return "reloaded"

    def let_lease_expire(self) -> None:
        if self.lease == "waiting":
            self.lease = "running"
            self.run("settle --if-expired")

    # --- what it does ---

    def versions(self, kind: str | None = None) -> set[tuple[str, str]]:
        """The releases and colours that take this kind of work, or all that run."""
        return {
            instance.version
            for unit, instance in self.running.items()
            if kind is None or (instance.service.kind == kind and self.works(unit))
        }

    def require_settled(self, release: str, colour: str) -> None:
        """Everything runs once, also after a boot, and a converge has nothing to do."""
        node, units = self.node, set(self.node.units(release))
        assert (node.current, self.running.keys(), self.versions()) == (release, units, {(release, colour)})
        assert all(map(self.works, units))
        assert {link.name for link in systemd.BOOT_LINKS.iterdir()} == units
        assert settings.of_release(node, release) == coloured(colour)
        assert (rollout.load(node), self.lease) == (None, "dead")
        assert sorted(path.name for path in node.releases.iterdir()) == [OLD, NEW]
        assert not list(node.runtime.glob("*"))

    def works(self, unit: str) -> bool:
        if not (instance := self.running.get(unit)) or self.is_broken(instance):
            return False
        if unit in self.ungated or not instance.service.has_gate:
            return True
        if isinstance(instance.service, services.Pool):
            return instances.serving(self.node) == instance.name
        return instances.consumer(self.node) in (None, instance.name)

    # --- systemd ---

    def _systemctl(self, verb: str, *arguments: str, **_options: bool) -> str:
        units = [word for word in arguments if not word.startswith("--")]
        if verb == "show":
            return "\n\n".join(map(self._properties, units))
        if verb == "list-units":
            listed = [unit for unit in self.running if any(fnmatch.fnmatch(unit, glob) for glob in units)]
            return json.dumps([{"unit": unit, "active": self._state(unit), "sub": ""} for unit in listed])
        self.observe()
        if rollout.TIMER in units:
            units.remove(rollout.TIMER)
            self.lease = "dead" if verb == "stop" else "waiting"
        if verb in ("stop", "restart"):
            self.running = {unit: instance for unit, instance in self.running.items() if unit not in units}
            self.ungated -= set(units)
            self.observe()
        if verb in ("start", "restart"):
            for unit in set(units) - self.running.keys():
                self._start(unit)
        return ""

    def _start(self, unit: str) -> None:
        name = unit.removesuffix(".service").partition("@")[2]
        service = next(service for service in self.node.services if service.unit(name) == unit)
        if not (self.node.releases / name / marks.STALE).exists():
            self.running[unit] = Instance(service, name, self._colour(name), next(self._counter))
            self.started.append(unit)

    def _colour(self, name: str) -> str:
        return read(self.node.releases / name / "etc/environment")["COLOUR"]

    def _state(self, unit: str) -> str:
        if unit not in self.running:
            return "inactive"
        return "activating" if self.is_broken(self.running[unit]) else "active"

    def _properties(self, unit: str) -> str:
        instance = self.running.get(unit)
        properties = {
            "Id": unit,
            "ActiveState": self._state(unit),
            "SubState": self.lease,
            "StatusText": CONSUMES if self.works(unit) else "standby",
            "NRestarts": 0,
            "Result": "success",
            "InvocationID": instance.invocation if instance else "",
        }
        return "\n".join(f"{name}={value}" for name, value in properties.items())
