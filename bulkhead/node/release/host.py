"""This host's settings from the roles, its releases and its running services."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import pathlib
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from bulkhead.node.errors import Busy, Refusal
from bulkhead.node.instance import SUFFIX, command_line
from bulkhead.node.release import systemd
from bulkhead.node.release.services import TYPES, Pool, Service
from bulkhead.node.release.timers import Timer

SETTINGS_FILE = f"/etc/bulkhead/release{SUFFIX}.json"
SERVICES_DIRECTORY = f"/etc/bulkhead/release{SUFFIX}.d"  # a file of each role whose services run here
LOCK_FILE = f"/run/lock/bulkhead-release{SUFFIX}.lock"
RUNTIME = pathlib.Path("/run")
CATCH_UP = "catch-up"  # an action that holds the lock
# The units of the roles celery and processes do not start while this file exists.
DRAIN_MARK = pathlib.Path(f"/var/lib/bulkhead/drained{SUFFIX}")

States = dict[tuple[Service, str], tuple[str, str]]  # of a service and a release: active and sub state


class ApplicationHost:
    def __init__(self, settings: Mapping[str, Any], roles: Sequence[dict[str, Any]]) -> None:
        self.application: str = settings["application"]
        self.user: str = settings.get("user", self.application)  # a preview has its own
        self.directory = pathlib.Path(settings["directory"])
        self.releases = self.directory / "releases"
        self.current_link = self.directory / "current"
        self.previous_link = self.directory / "previous"
        self.static_link = self.directory / "static"
        self.runtime: pathlib.Path = RUNTIME / self.application
        self.environment_file: str = settings["environment_file"]
        self.migrate: list[str] = settings["migrate"]
        self.migrate_deadline_seconds: float = settings["migrate_deadline_seconds"]
        self.groups: list[str] = settings["groups"]
        # Directories of a release that are elsewhere, by their path in the application.
        self.links: dict[str, str] = settings.get("links", {})
        # Digests of the description's fields that only a converge applies.
        self.description: dict[str, str] = settings.get("description", {})
        # URL path and directory of the static files; empty if nginx serves none here.
        self.static: dict[str, str] = next((role["static"] for role in roles if role.get("static")), {})
        self.services = [
            type_(self.application, entry["name"], entry, role)
            for role in roles
            for type_ in TYPES
            for entry in role.get(type_.kind, [])
        ]
        # Scheduled commands. Each run uses the release that is current at the time.
        self.timers = [
            Timer(self.application, entry["name"], entry["timeout_seconds"])
            for role in roles
            for entry in role.get("timers", [])
        ]

    def units(self, release: str) -> list[str]:
        return [service.unit(release) for service in self.services]

    @property
    def pools(self) -> list[Service]:
        return [service for service in self.services if isinstance(service, Pool)]

    @property
    def drained(self) -> dict[str, str] | None:
        """The drain mark, or None."""
        with contextlib.suppress(FileNotFoundError):
            mark: dict[str, str] = json.loads(DRAIN_MARK.read_text())
            return mark
        return None

    @property
    def wanted(self) -> list[Service]:
        """The services that should run now."""
        return [service for service in self.services if not (service.drains and self.drained)]

    def target(self, link: pathlib.Path) -> str | None:
        with contextlib.suppress(FileNotFoundError):
            return os.path.basename(os.readlink(link))
        return None

    @property
    def current(self) -> str | None:
        return self.target(self.current_link)

    @property
    def previous(self) -> str | None:
        return self.target(self.previous_link)

    def record(self, release: str) -> dict[str, Any] | None:
        """The record that `receive` writes for a complete release, or None."""
        with contextlib.suppress(FileNotFoundError):
            record: dict[str, Any] = json.loads((self.releases / release / "received.json").read_text())
            return record
        return None

    def received(self, release: str) -> float:
        return float((self.record(release) or {}).get("received", 0))

    def installed(self) -> list[str]:
        if not self.releases.is_dir():
            return []
        trees = (path for path in self.releases.iterdir() if not path.is_symlink())
        return sorted(tree.name for tree in trees if (tree / "received.json").exists())

    def require(self, release: str) -> dict[str, Any]:
        """The release's record. Raises Refusal if the release is not on this host."""
        record = self.record(release)
        if not record:
            installed = ", ".join(self.installed()) or "none"
            hint = command_line("deploy")
            raise Refusal(f"release {release} is not on this host (installed: {installed}); run: {hint}")
        return record


def load() -> ApplicationHost:
    try:
        settings = json.loads(pathlib.Path(SETTINGS_FILE).read_text())
    except FileNotFoundError:
        raise Refusal(f"{SETTINGS_FILE} is missing. Converge this host first: bulkhead converge") from None
    files = sorted(pathlib.Path(SERVICES_DIRECTORY).glob("*.json"))
    return ApplicationHost(settings, [json.loads(file.read_text()) for file in files])


@contextlib.contextmanager
def locked(action: str) -> Iterator[None]:
    # Opened without truncating: the file describes the current holder of the lock.
    with open(LOCK_FILE, "a+", encoding="utf-8") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.seek(0)
            holder = lock.read().strip()
            if CATCH_UP not in holder:
                raise Busy(
                    f"another run holds the lock on this host: {holder}; wait until it finishes"
                ) from None
            fcntl.flock(lock, fcntl.LOCK_EX)  # a catch-up starts by itself, and must not fail a converge
        lock.truncate(0)
        lock.write(f"pid {os.getpid()}, {action}, since {time.strftime('%H:%M:%S')}")
        lock.flush()
        yield


def states(node: ApplicationHost) -> States:
    """Every loaded instance."""
    services = {service.prefix: service for service in node.services}
    if not services:
        return {}
    # One call for all of them: status screens wait for this.
    patterns = [service.unit("*") for service in node.services]
    rows = json.loads(systemd.systemctl("list-units", "--all", "--output=json", "--type=service", *patterns))
    instances = {}
    for row in rows:
        prefix, _, release = row["unit"].removesuffix(".service").partition("@")
        instances[services[prefix], release] = (row["active"], row["sub"])
    return instances


def running(node: ApplicationHost) -> States:
    """Instances that serve or are about to; not those that have failed or stopped."""
    return {key: state for key, state in states(node).items() if state[0] not in ("inactive", "failed")}


def enabled(node: ApplicationHost) -> set[tuple[Service, str]]:
    """The instances that start at boot."""
    return {
        (service, link.name.removesuffix(".service").partition("@")[2])
        for service in node.services
        for link in systemd.BOOT_LINKS.glob(service.unit("*"))
    }
