"""The lab: a full cluster on this machine, with its state in the operator's project."""

import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

from bulkhead.config import places, secrets_file, uploads
from bulkhead.config.places import (
    FILES,
    INSTALLED,
    LAB,
    LAB_LAYOUT,
    NO_HOSTS,
    ansible_environment,
    lab_sources,
    project,
)
from bulkhead.config.problem import listed
from bulkhead.config.sources import inventory_files
from bulkhead.errors import RefusedError, SettingsError
from bulkhead.projects import layout, light_lab

# The settings of inventories/lab that depend on neither its hosts nor its application.
GENERAL_SETTINGS = ("all/lab.yml", "all/drills.yml", "load_balancers/*", "monitors/*")
VIP_OWNERS = {"lb1", "lb2"}  # in inventories/lab
HOST_MEGABYTES = 4096
LIGHT_SETTINGS = "inventory/group_vars/all/light.yml"  # in the lab's state
STORE_SETTINGS = "inventory/group_vars/all/object_store.yml"  # there, it overrides the project's `volumes`


def run(action: str, *, volumes: bool = False, hosts: str | None = None) -> int:
    if not Path("/etc/debian_version").exists():
        raise RefusedError(
            "The lab needs Debian 12 or 13. All other commands work on this machine.",
            hint="Run it in a Debian virtual machine, or rent hosts (docs/tutorial.md).",
        )
    state = project() / f".{LAB}"
    if action == "up":
        try:
            choose_hosts(state, _host_count(hosts), volumes=volumes)
        except OSError as error:
            raise SettingsError(
                f"Cannot write {error.filename} ({error.strerror}).", hint="Fix its owner or permissions."
            ) from None
    environment = {**ansible_environment(), **({"VOLUMES": "yes"} if volumes else {})}
    if INSTALLED:
        environment["BULKHEAD_PYTHON"] = str(Path(sys.executable).parent.parent)
    environment["BULKHEAD_LAB_INVENTORY"] = ",".join(map(str, lab_sources(state)))
    command = [str(FILES / "scripts/lab"), action]
    return subprocess.run(command, env={**os.environ, **environment}, check=False).returncode


def _host_count(given: str | None) -> int | None:
    light = light_lab.HOST_COUNTS
    if given is not None and given not in map(str, (*layout.HOST_COUNTS, *light)):
        raise SettingsError(
            f"--hosts must be 1, 3, or from {light[0]} to {light[-1]}, not {given!r}.",
            hint="For other hosts, list them in inventories/lab/hosts.yml of your project.",
        )
    return int(given) if given else None


def choose_hosts(state: Path, count: int | None, *, volumes: bool = False) -> None:
    """Writes the environment that replaces Bulkhead's inventories/lab, unless the lab has those hosts.
    An existing lab keeps its hosts, and only a light one can get more."""
    directory, own = state / LAB_LAYOUT, places.own_lab()
    own_hosts = _hosts_in(own) if own else set()
    if count and own_hosts:
        raise SettingsError(
            f"--hosts conflicts with the hosts in {own}/hosts.yml.",
            hint=f"Omit --hosts, or run the command in a directory outside {places.project()}.",
        )
    if existing := {key.stem for key in state.glob("nodes/*.pub")}:
        current = len(_hosts_in(directory)) or None
        is_same = count == current or not (count or own_hosts)
        grows = current in light_lab.HOST_COUNTS and (count or 0) > (current or 0)
        if not (is_same or grows) or bool(own_hosts) != (directory.is_dir() and not current):
            raise RefusedError(
                f"This lab was created with other hosts: {listed(sorted(existing))}.",
                hint="Run `bulkhead lab.down`, then start it again.",
            )
        count = count or current
    if count and volumes:
        raise SettingsError("--volumes needs the hosts of the full lab.", hint="Start one without --hosts.")
    is_light = count in light_lab.HOST_COUNTS
    if count and is_light:
        light_lab.require_memory(count, len(existing))
    hosts_file = directory / "hosts.yml"
    previous = hosts_file.read_text() if existing and hosts_file.is_file() else None
    if directory.is_dir():
        shutil.rmtree(directory)
    (state / LIGHT_SETTINGS).unlink(missing_ok=True)
    if count or own_hosts:
        _write_settings(directory, has_vips=is_light or own_hosts >= VIP_OWNERS)
    if count and is_light:
        (directory / "hosts.yml").write_text(light_lab.hosts_file(count))
        (state / LIGHT_SETTINGS).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(light_lab.SETTINGS / "settings.yml", state / LIGHT_SETTINGS)
    elif count:
        _write_shared_hosts(state, count, previous)


def _write_shared_hosts(state: Path, count: int, previous: str | None) -> None:
    """`previous`: the hosts.yml of an existing lab, which gets neither monitors nor an object store later."""
    directory, sources = state / LAB_LAYOUT, lab_sources(state)
    hosts = {name: _host(number) for number, name in enumerate(layout.host_names(count), start=1)}
    application = inventory_files.variable(sources, "application")
    described = application if isinstance(application, dict) else {}  # preflight reports any other value
    has_store = (
        layout.can_use_object_store(described, count)
        and not described.get("storage")  # its repositories need the volumes
        and platform.machine() == uploads.ARCHITECTURE
        and (previous is None or f"{uploads.GROUP}:" in previous)
    )
    groups = [uploads.GROUP] if has_store else []
    has_monitors = count > 1 and (previous is None or "monitors:" in previous)
    monitors = layout.monitors_for(hosts, described, *groups) if has_monitors else []
    (directory / "hosts.yml").write_text(layout.hosts_file(hosts, described, monitors, groups))
    file = directory.parent / STORE_SETTINGS
    file.unlink(missing_ok=True)
    if has_store:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("---\nvolumes: []\n")


def _host(number: int) -> dict[str, Any]:
    return {"ansible_host": f"198.18.0.{10 + number}", "node_memory_megabytes": HOST_MEGABYTES}


def _write_settings(directory: Path, *, has_vips: bool) -> None:
    source, target = FILES / "inventories/lab/group_vars", directory / "group_vars"
    for file in (file for pattern in GENERAL_SETTINGS for file in source.glob(pattern)):
        (target / file.parent.name).mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target / file.relative_to(source))
    environment = source / "all/environment.yml" if has_vips else FILES / "lab/templates/environment.yml"
    shutil.copyfile(environment, target / "all/environment.yml")
    (directory / "hosts.yml").write_text(NO_HOSTS)


def _hosts_in(environment: Path) -> set[str]:
    file = environment / "hosts.yml"
    return _members({"children": secrets_file.check(file)}) if file.is_file() else set()


def _members(group: Any) -> set[str]:
    hosts, children = (group.get(key) if isinstance(group, dict) else None for key in ("hosts", "children"))
    names = set(map(str, hosts)) if isinstance(hosts, dict) else set()
    return names.union(*map(_members, children.values() if isinstance(children, dict) else ()))
